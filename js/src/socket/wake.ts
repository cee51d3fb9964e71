export { onWake, type Wake } from '../platform.js'
