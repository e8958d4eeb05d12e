"""The state folder on disk. `docs/state-folder.md` lists its files, and says what happens when one is lost."""
