"""What all features share: the runner of operations, the connection, and open volumes."""
