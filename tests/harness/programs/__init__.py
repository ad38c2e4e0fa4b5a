"""Ways to run Curve's programs without paying for their imports each time."""
