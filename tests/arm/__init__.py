"""`make test-arm`: an emulated ARM machine in a mesh of x86 machines. docs/internals/testing.md describes the suite."""
