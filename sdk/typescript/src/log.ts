/** Receives the reports of failed handlers and lost connections. */
export type Log = (text: string) => void;

export const logToStderr: Log = text => console.error(`posthorn: ${text}`);
