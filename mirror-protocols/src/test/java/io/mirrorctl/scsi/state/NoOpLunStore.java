package io.mirrorctl.scsi.state;

import java.util.Optional;

/** A store that persists nothing, so that every unit opened on it is new. */
public final class NoOpLunStore implements LunRecordStore {
  @Override
  public Optional<LunRecord> load() {
    return Optional.empty();
  }

  @Override
  public void save(LunRecord record) {}
}
