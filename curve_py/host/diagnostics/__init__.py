"""The archive of `curve diagnostics`."""
