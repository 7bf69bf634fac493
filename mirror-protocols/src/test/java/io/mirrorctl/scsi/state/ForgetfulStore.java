package io.mirrorctl.scsi.state;

import java.util.Optional;

/** Keeps nothing: each unit over it is new. */
public final class ForgetfulStore implements LunStore {
  @Override
  public Optional<LunRecord> load() {
    return Optional.empty();
  }

  @Override
  public void save(LunRecord record) {}
}
