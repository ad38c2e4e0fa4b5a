"""Stories: known faults, and an operator who obeys `curve health` (docs/development.md)."""
