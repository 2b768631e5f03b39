import { serve } from 'posthorn';
import { answer, chat } from './chat.js';

await serve('agent-chat', [chat, answer]);
