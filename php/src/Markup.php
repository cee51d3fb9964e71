<?php

namespace Tidewire;

/**
 * Reads the first tags of a body. It follows the specification's expression in steps, because PCRE
 * would give up on the whole in a long comment.
 */
class Markup
{
    private const MAX_STRAY_TAGS = 10;
    private const BEGINNING = '/\A(\xEF\xBB\xBF)?\s*+</';
    private const TAG_START = '~<(!--|script\b|textarea\b|[!a-z][^\s/>]*+)~i';
    private const TEXT_ENDS = ['!--' => '/-->/', 'script' => '~</script~i', 'textarea' => '~</textarea~i'];

    private int $position = 0;

    public function __construct(private string $html)
    {
    }

    /**
     * Returns the end of the first run of the tags !doctype, html and head, or null if there is none.
     * In "<br><!doctype html><html><title>", that is after <html>, and <br> is a stray tag.
     */
    public function scriptOffset(): ?int
    {
        if (! preg_match(self::BEGINNING, $this->html)) {
            return null;
        }
        $offset = null;
        $strays = 0;
        while (($name = $this->skipPast(self::TAG_START)) !== null) {
            $isOfRun = in_array($name, ['!doctype', 'html', 'head'], true);
            if (! $isOfRun && $name !== '!--') {
                $strays++;
                if ($offset !== null || $strays > self::MAX_STRAY_TAGS) {
                    break;
                }
            }
            $this->skipRestOf($name);
            if ($name === 'head') {
                return $this->position;
            }
            if ($isOfRun) {
                $offset = $this->position;
            }
        }

        return $offset;
    }

    private function skipRestOf(string $name): void
    {
        if (isset(self::TEXT_ENDS[$name])) {
            $this->skipPast(self::TEXT_ENDS[$name]);

            return;
        }
        while ($quote = $this->skipPast('/>|=\s*+(["\'])/')) {
            $end = strpos($this->html, $quote, $this->position);
            if ($end !== false) {
                $this->position = $end + 1;
            }
        }
    }

    /** Moves past the next match, and returns its group in lower case. Without one, it moves to the end. */
    private function skipPast(string $pattern): ?string
    {
        if (! preg_match($pattern, $this->html, $match, PREG_OFFSET_CAPTURE, $this->position)) {
            $this->position = strlen($this->html);

            return null;
        }
        $this->position = $match[0][1] + strlen($match[0][0]);

        return strtolower($match[1][0] ?? '');
    }
}
