"""Binds the C libraries that implement ML-KEM. `installed_ml_kem.py` chooses one."""
