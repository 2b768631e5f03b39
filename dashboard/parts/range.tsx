// The switch for the time range of all charts.

import { chosenRange, ranges } from '../live/history';

export function RangeSwitch() {
  const range = chosenRange.value;
  return (
    <fieldset class="choice" aria-label="Time range">
      {(Object.keys(ranges) as (typeof range)[]).map(one => (
        <button
          key={one}
          type="button"
          aria-pressed={one === range}
          onClick={() => {
            chosenRange.value = one;
          }}
        >
          {ranges[one][0]}
        </button>
      ))}
    </fieldset>
  );
}
