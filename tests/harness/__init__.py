"""What tests of more than one file share. Importing this package must load nothing else, because
guests and older releases import `harness.wait` without the packages that the other modules need.
"""
