"""The tests. Their folders follow those of the source, and `daemons` has the tests of whole daemons."""
