import { useData } from 'vitepress'
import { h, onMounted, ref, watch } from 'vue'

let drawn = 0

/** Draws a Mermaid diagram in the page's theme. Only a page that has one loads the library. */
export const Diagram = {
  props: { source: String },
  setup(props) {
    const { isDark } = useData()
    const svg = ref('')
    async function draw() {
      const { default: mermaid } = await import('mermaid')
      mermaid.initialize({ startOnLoad: false, theme: isDark.value ? 'dark' : 'neutral' })
      drawn += 1
      svg.value = (await mermaid.render(`diagram-${drawn}`, props.source)).svg
    }
    onMounted(draw)
    watch(isDark, draw)
    return () => h('div', { class: 'diagram', innerHTML: svg.value })
  },
}
