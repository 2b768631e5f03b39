// Applies the choice of a language to all tabs on all pages. The theme in Debian 12 cannot do that itself.
const languageKey = 'posthorn-manual-language';
const tabLabels = document.querySelectorAll('.tabbed-labels > label');

function showLanguage(language) {
  for (const label of tabLabels) {
    if (label.textContent !== language) continue;
    label.control.checked = true;
    // The theme moves its underline at this event.
    label.control.dispatchEvent(new Event('change'));
  }
}

for (const label of tabLabels) {
  label.control.addEventListener('input', () => {
    // The tabs above change their height, which must not move this one.
    const top = label.getBoundingClientRect().top;
    showLanguage(label.textContent);
    scrollBy(0, label.getBoundingClientRect().top - top);
    localStorage.setItem(languageKey, label.textContent);
  });
}
showLanguage(localStorage.getItem(languageKey));
// The theme listens only after the page has loaded.
addEventListener('load', () => setTimeout(showLanguage, 100, localStorage.getItem(languageKey)));
