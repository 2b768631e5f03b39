// Forty ordinary programs give their right results, and raise no false alarm. An ecosystem test bundles this file.

import './ordinary/actors.js';
import './ordinary/fan-out.js';
import './ordinary/sagas.js';
import './ordinary/structure.js';
import './ordinary/values.js';
import './ordinary/waits.js';
