import { serve } from 'posthorn';
import { kinds, setUp } from './billing.js';

const app = await serve('billing', kinds);
await setUp(app, { acme: 'Europe/Berlin', globex: 'America/New_York' });
