"""Random hosts against a model: real packets have to go where `model.py` says, whatever a host combines."""
