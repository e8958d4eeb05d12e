"""Finds the problems and notes of `smeg-cli status`, and checks replica convergence for `converge`."""
