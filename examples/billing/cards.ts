// This object stands in for the library of a payment provider, which charges once for each idempotency key.
export const cards = {
  async charge(customer: string, cents: number, _key: string): Promise<void> {
    console.log(`charged ${customer} ${cents} cents`);
  },
};
