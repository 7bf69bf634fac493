package io.mirrorctl.node.targets;

import io.mirrorctl.core.format.ArrayNoteArea.Note;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Fake LUN labels that persist when a node stops.
 *
 * @param notes the notes as stored on the disks; a sealed note counts as stale
 * @param unreachable the arrays that are not running
 */
record FakeLunLabels(String owner, Map<UUID, Note> notes, Set<UUID> unreachable)
    implements LunLabelStore {

  FakeLunLabels(String owner) {
    this(owner, new ConcurrentHashMap<>());
  }

  FakeLunLabels(String owner, Map<UUID, Note> notes) {
    this(owner, notes, ConcurrentHashMap.newKeySet());
  }

  /** Returns the LUN label of an array that has one. */
  LunLabel label(UUID array) throws IOException {
    return storage(array).read().label().orElseThrow();
  }

  @Override
  public Optional<LabelStorage> of(UUID array) {
    return unreachable.contains(array) ? Optional.empty() : Optional.of(storage(array));
  }

  private LabelStorage storage(UUID array) {
    return new LabelStorage() {
      @Override
      public StoredLabel read() throws IOException {
        Note note = notes.getOrDefault(array, new Note(0, ""));
        return new StoredLabel(note.number(), LunLabel.read(note, note.seal() != 0));
      }

      @Override
      public long write(Optional<LunLabel> label) {
        long number = notes.getOrDefault(array, new Note(0, "")).number() + 1;
        notes.put(
            array,
            new Note(
                number,
                label.map(LunLabel::encode).orElse(""),
                label.map(LunLabel::attributes).orElse(0),
                0));
        return number;
      }
    };
  }
}
