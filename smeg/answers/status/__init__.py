"""The problems and notes of `status`, and the answer of `converge`."""
