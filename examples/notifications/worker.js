// Shows a Web Push. The page closes it by its tag when it's dismissed.
self.onpush = (event) => {
  const { id, text } = event.data.json();
  event.waitUntil(self.registration.showNotification(text, { tag: id }));
};
