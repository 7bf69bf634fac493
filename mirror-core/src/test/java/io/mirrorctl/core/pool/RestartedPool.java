package io.mirrorctl.core.pool;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;

/** A pool that has measured nothing yet, as after a restart. */
final class RestartedPool {
  private RestartedPool() {}

  /** Gives the directory a new UUID, because a process keeps one ledger for each. */
  static Pool in(Path directory) throws IOException {
    UUID old =
        PoolMarker.adopt(directory, Optional.empty(), OptionalDouble.empty(), Env.system()).uuid();
    UUID uuid = Env.system().randomUuid();
    Path marker = directory.resolve(PoolMarker.FILE_NAME);
    Files.writeString(marker, Files.readString(marker).replace(old.toString(), uuid.toString()));
    return DirectoryPool.standalone(directory, uuid, Env.system());
  }
}
