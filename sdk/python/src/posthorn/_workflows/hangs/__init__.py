"""Notices and interrupts workflow code that does not yield."""
