"""Named repositories, which hold a URL, its credentials and an age key for all their users."""
