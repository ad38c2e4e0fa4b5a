"""The one definition of health. Each subject has a module, and diagnosis.py joins them."""
