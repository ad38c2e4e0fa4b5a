"""The parts of a pool's used space."""
