"""A mirror's part of a repository, and what its two sides do with it (docs/formats/mirrors.md)."""
