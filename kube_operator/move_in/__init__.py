"""`curve-operator move-in`: copies a claim of another driver, and binds its name to Curve.

The command runs with the user's credentials. See docs/guides/kubernetes-using.md.
"""
