"""Tests of `smeg/wire/`."""
