import type { FileUIPart } from 'ai'
import type { User } from './client'

const PICTURE = /^image\/(png|jpeg|gif|webp|avif)$/

/** The chat's endpoint serves files to members, so a guest sees only their names. */
export function Attachment({ file: { url, mediaType, filename = 'File' }, me }: { file: FileUIPart; me: User }) {
  if (me.isGuest) return <span className="attachment">{filename}</span>
  return (
    <a className="attachment" href={url} download={filename}>
      {/* biome-ignore lint/performance/noImgElement: The image optimizer has no cookie. */}
      {PICTURE.test(mediaType) && <img src={url} alt="" loading="lazy" />}
      {filename}
    </a>
  )
}
