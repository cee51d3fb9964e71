export * from '../../src/index.js'
export * from '../../src/local/index.js'
