// Books a seat at booking.cpp, and prints the ticket or the reason why there is none.
//
// usage: node book.js ID SEAT CENTS [HTTP-PORT]
'use strict';

const { setTimeout: pause } = require('node:timers/promises');

/** @param {string} id @param {{seat: string, cents: number}} wish @param {string} port @returns {Promise<Response>} */
async function book(id, wish, port) {
  // The id starts only one run, so the request can be repeated until it is answered.
  for (let attempt = 0; attempt < 60; attempt++) {
    const response = await fetch(`http://127.0.0.1:${port}/actors/booking/${encodeURIComponent(id)}/Book`, {
      method: 'POST',
      headers: { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' },
      body: JSON.stringify(wish),
    }).catch(() => null);
    if (response && response.status < 500) return response;
    await pause(500);
  }
  throw new Error('the service does not answer');
}

if (process.argv.includes('--help')) {
  console.log('usage: node book.js ID SEAT CENTS [HTTP-PORT]');
  process.exit();
}
const [id, seat, cents, port = '15672'] = process.argv.slice(2);
book(id, { seat, cents: Number(cents) }, port).then(async (response) => {
  const reply = await response.json();
  console.log(response.ok ? `seat ${reply.seat} is booked, receipt ${reply.receipt}` : `no ticket: ${reply.reason}`);
});
