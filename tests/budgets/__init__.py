"""Budgets: counts that stand for processor time, memory and traffic, and do not depend on the machine's speed."""
