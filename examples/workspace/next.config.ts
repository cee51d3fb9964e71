import type { NextConfig } from 'next'

// The session cookie must reach Tidewire, so the page's own host serves /v1/. In production, a
// reverse proxy routes that path before Next.js sees it.
const config: NextConfig = {
  agentRules: false,
  devIndicators: false, // The badge would cover the user's avatar.
  serverExternalPackages: ['yjs'], // Yjs must be loaded once, and not by each route.
  experimental: { agentUpgrade: false },
  rewrites: () => [{ source: '/v1/:path*', destination: `${process.env.TIDEWIRE_URL}/v1/:path*` }],
}

export default config
