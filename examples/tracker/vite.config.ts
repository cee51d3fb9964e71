import { randomBytes } from 'node:crypto'
import { defineConfig, type PreviewServer, type ViteDevServer } from 'vite'
import { VitePWA } from 'vite-plugin-pwa'
import { startBackend } from './dev/backend'
import { signIn } from './dev/sign-in'

function serve({ config, middlewares, httpServer }: ViteDevServer | PreviewServer): void {
  const secret = randomBytes(32).toString('hex')
  const backend = startBackend(config.root, secret)
  httpServer?.on('close', () => backend.kill())
  middlewares.use('/token', signIn(secret))
}

export default defineConfig({
  plugins: [
    { name: 'backend', configureServer: serve, configurePreviewServer: serve },
    // The service worker stores the built files, so that the page loads offline.
    VitePWA({
      registerType: 'autoUpdate',
      manifest: false,
      workbox: { navigateFallbackDenylist: [/^\/(v1|token)\//] },
    }),
  ],
  resolve: { dedupe: ['react'] },
  server: { proxy: { '/v1': { target: `http://${process.env.TRACKER_ADDR || '127.0.0.1:8080'}`, ws: true } } },
})
