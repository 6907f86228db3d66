import { defineConfig } from 'vite';

export default defineConfig({
  build: {
    target: ['chrome123', 'firefox125', 'safari17.5'],
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    rollupOptions: {
      output: {
        // The hashes keep an open tab from combining files of two releases.
        entryFileNames: 'assets/console-[hash].js',
      },
    },
  },
  // By default, tests receive empty stylesheets.
  test: { css: true },
  server: {
    // `CONSOLE_SERVER` is the URL of a running control plane, which sees its own address as the origin.
    proxy: Object.fromEntries(
      ['/v1', '/session', '/connection', '/sign-in-links'].map((path) => [
        path,
        {
          target: process.env.CONSOLE_SERVER ?? 'http://127.0.0.1:8080',
          changeOrigin: true,
          headers: { 'sec-fetch-site': 'same-origin' },
        },
      ]),
    ),
  },
});
