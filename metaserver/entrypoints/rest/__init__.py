"""The REST API and the files of the dashboard, on the HTTP port (docs/reference/rest.md)."""
