import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inject } from 'vitest'
import { freePort, until } from './server.js'
import { documented } from './site.js'

/** Returns the documented configuration that forwards /v1/ to Tidewire at a URL. */
export const proxyTo = (tidewire: string) =>
  documented('operations/deploy.md', 'proxy_pass').replace('http://127.0.0.1:8080', tidewire)

/** Runs nginx as documented for a host that is Tidewire's own, with a site at /app/. */
export async function startNginx(tidewire: string, site: string) {
  const locations = `${proxyTo(tidewire).replace('location /v1/ ', 'location / ')}
    ${documented('operations/deploy.md', 'return 404')}
    location /app/ { proxy_pass ${site}/; }
    location /dist/ { proxy_pass ${site}; }`
  return runNginx(locations, '/app/')
}

/** Runs nginx with some locations, and waits until a path answers. */
export async function runNginx(locations: string, probe: string) {
  const folder = mkdtempSync(join(inject('folder'), 'nginx-'))
  const address = `127.0.0.1:${await freePort()}`
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${temporary.join(' ')}
      server {
        listen ${address};
        ${locations}
      }
    }`,
  )
  const binary = existsSync('/usr/sbin/nginx') ? '/usr/sbin/nginx' : 'nginx'
  const child = spawn(binary, ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'], { stdio: 'inherit' })
  await once(child, 'spawn')
  const url = `http://${address}`
  await until('nginx', () =>
    fetch(url + probe).then(
      ({ ok }) => ok,
      () => false,
    ),
  )
  return { url, stop: () => child.kill('SIGKILL') }
}
