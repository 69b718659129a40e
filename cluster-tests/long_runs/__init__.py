"""The modules of the command `long-runs`."""
