/** Shows the current flags, and updates them live. */
export const page = `<!doctype html>
<meta charset="utf-8">
<title>Feature flags</title>
<h1>Feature flags</h1>
<pre id="flags"></pre>
<script>
  new EventSource('/live').onmessage = ({ data }) => {
    document.querySelector('#flags').textContent = JSON.stringify(JSON.parse(data), null, 2);
  };
</script>
`;
