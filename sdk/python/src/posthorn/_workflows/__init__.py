"""Workflows and activities: their definitions, their replay, and the tasks that run them."""
