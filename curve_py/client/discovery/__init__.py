"""The files through which a program finds its cluster: those of `curve up` and of a joined host."""
