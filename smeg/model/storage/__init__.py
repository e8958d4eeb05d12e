"""The data that is stored on disk for a mesh."""
