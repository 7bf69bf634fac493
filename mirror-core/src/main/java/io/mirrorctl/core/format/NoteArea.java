package io.mirrorctl.core.format;

/**
 * Provides {@code NoteArea.Note}, the earlier name of {@link ArrayNoteArea.Note}, by inheritance.
 *
 * @deprecated Use {@link ArrayNoteArea.Note}.
 */
@Deprecated
public final class NoteArea extends ArrayNoteArea {
  NoteArea(long startSector) {
    super(startSector);
  }
}
