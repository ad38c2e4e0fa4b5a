"""One file for each feature. The runner imports every file in this folder."""
