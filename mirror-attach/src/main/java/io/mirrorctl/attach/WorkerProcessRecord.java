package io.mirrorctl.attach;

import com.google.common.base.Splitter;
import com.google.common.primitives.Longs;
import io.mirrorctl.core.block.PrivateFiles;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;

/**
 * A file that identifies the running worker process. A worker exits when its supervisor dies,
 * unless it hangs. The next supervisor finds such a worker through this file and kills it. Safety
 * does not depend on the file, because a worker locks each request log that it uses.
 */
record WorkerProcessRecord(Path file) {
  private static final System.Logger LOG = System.getLogger(WorkerProcessRecord.class.getName());

  /** Kills the recorded worker if it still runs, and records another one. */
  void replaceWith(long pid) {
    try {
      if (Files.exists(file)) {
        String identity = Files.readString(file);
        Optional.ofNullable(Longs.tryParse(Splitter.on('@').splitToList(identity).getFirst()))
            .flatMap(ProcessHandle::of)
            .filter(old -> AttachmentStateRecord.processIdentity(old.pid()).equals(identity))
            .ifPresent(WorkerProcess::kill);
      }
      PrivateFiles.writeString(file, AttachmentStateRecord.processIdentity(pid));
    } catch (IOException e) {
      LOG.log(Level.WARNING, "cannot record the worker process in {0}: {1}", file, e);
    }
  }

  /** Deletes the record of a worker that has exited. */
  void delete() {
    try {
      Files.deleteIfExists(file);
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot delete the record of the worker process", e);
    }
  }
}
