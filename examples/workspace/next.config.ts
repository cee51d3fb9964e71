import type { NextConfig } from 'next'

// The session cookie must reach Tidewire, so the page's own host serves /v1/. In production, a
// reverse proxy routes that path before Next.js sees it.
const config: NextConfig = {
  agentRules: false,
  devIndicators: false, // The badge would cover the user's avatar.
  serverExternalPackages: ['yjs'], // Yjs must be loaded once, and not by each route.
  // Without useOffline, a link that is clicked offline leads to the browser's error page.
  experimental: { agentUpgrade: false, useOffline: true },
  rewrites: () => [{ source: '/v1/:path*', destination: `${process.env.TIDEWIRE_URL}/v1/:path*` }],
}

export default config
