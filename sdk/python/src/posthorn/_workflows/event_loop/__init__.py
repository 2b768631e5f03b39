"""The asyncio event loop on which workflow code runs."""
