/** Returns an error whose stack reaches the user's code. The usual 10 frames may all be the SDK's. */
export function stackTrace(frameCount = 30): Error {
  const { stackTraceLimit } = Error;
  // This does not throw if the limit is frozen.
  Reflect.set(Error, 'stackTraceLimit', frameCount);
  const error = new Error();
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return error;
}
