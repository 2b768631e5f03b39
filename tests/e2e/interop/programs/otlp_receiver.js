// Receives OTLP over HTTP, and decodes it with the message classes of the official OpenTelemetry library.
//
// usage: otlp_receiver.js PORT [CERTIFICATE KEY]
//
// It prints "ready", and then one line of JSON for each request. A request is valid only if it is unchanged after a round trip
// through OTLP's protobuf form, so an unknown field or a value of the wrong type gets status 400.
'use strict';
const assert = require('node:assert');
const fs = require('node:fs');
const http = require('node:http');
const https = require('node:https');
const root = require('@opentelemetry/otlp-transformer/build/src/generated/root');

const { ExportTraceServiceRequest } = root.opentelemetry.proto.collector.trace.v1;
// OTLP's JSON has these in hexadecimal digits, where protobuf's own mapping has base64.
const ID_SIZES = new Map([['traceId', 16], ['spanId', 8], ['parentSpanId', 8]]);

function idFromHex(key, value) {
  if (!ID_SIZES.has(key)) return value;
  assert.match(value, new RegExp(`^[0-9a-f]{${2 * ID_SIZES.get(key)}}$`), `${key} is not an id`);
  return Buffer.from(value, 'hex');
}

const idToHex = (key, value) => (ID_SIZES.has(key) ? Buffer.from(value, 'base64').toString('hex') : value);

function decode(bytes) {
  const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  const wire = ExportTraceServiceRequest.encode(ExportTraceServiceRequest.fromObject(JSON.parse(text, idFromHex))).finish();
  const object = ExportTraceServiceRequest.toObject(ExportTraceServiceRequest.decode(wire), { longs: String, bytes: String });
  const decoded = JSON.parse(JSON.stringify(object, idToHex));
  assert.deepStrictEqual(JSON.parse(text), decoded);
  return decoded;
}

async function receive(request, response) {
  let status = 200;
  try {
    const pieces = [];
    for await (const piece of request) pieces.push(piece);
    assert.deepStrictEqual([request.method, request.headers['content-type']], ['POST', 'application/json']);
    console.log(JSON.stringify({ path: request.url, headers: request.headers, request: decode(Buffer.concat(pieces)) }));
  } catch (error) {
    console.log(JSON.stringify({ error: error.message }));
    status = 400;
  }
  response.writeHead(status, { 'Content-Type': 'application/json' }).end('{}');
}

const [port, certificate, key] = process.argv.slice(2);
const server = certificate
  ? https.createServer({ cert: fs.readFileSync(certificate), key: fs.readFileSync(key) }, receive)
  : http.createServer(receive);
server.listen(Number(port), '127.0.0.1', () => console.log('ready'));
