"""The demo's worker. Each record of the Kafka topic "reviews" is one turn of the actor "rating/SHOW"."""

import argparse
import logging

import posthorn


@posthorn.actor("rating")
class Rating:
    reviews: int = 0
    stars: int = 0

    @posthorn.subscribe(topic="reviews")
    def add(self, stars: int) -> None:
        self.reviews += 1
        self.stars += stars

    @posthorn.query
    def summary(self) -> dict[str, float]:
        return {"reviews": self.reviews, "average": round(self.stars / max(self.reviews, 1), 2)}


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    logging.basicConfig(level=logging.INFO, format="%(message)s")
    posthorn.serve("ratings", [Rating], shards=3, name="rater")
