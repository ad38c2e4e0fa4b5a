"""How a service obtains its key and keeps it valid."""
