import { serve } from 'posthorn';
import { kinds, setUp } from './billing.js';

await setUp(await serve('billing', kinds), { acme: 'Europe/Berlin', globex: 'America/New_York' });
