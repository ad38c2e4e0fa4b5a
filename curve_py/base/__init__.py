"""What all Python code stands on: identifiers, the clock, retries, files and versions."""
