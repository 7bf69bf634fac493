package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.core.pool.PoolImages;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.nbd.PoolReply;
import io.mirrorctl.nbd.PoolRequest;
import java.io.IOException;
import java.util.Optional;

/** The requests and exports of a {@link ServedPool} that concern snapshots. */
record ServedImages(PoolImages images) {
  /** The exports of the pool. */
  interface Exports {
    /** Closes a file until the end of the request, and returns false if a client has it open. */
    boolean withdraw(String file) throws PoolException, InterruptedException;
  }

  /** Returns the file that an export's name denotes, if it is a finished image or manifest. */
  static Optional<ImageFileName> exportedFile(String name) {
    return ImageFileName.tryParse(name)
        .filter(file ->
            !file.temporary()
                && (file.kind() == ImageFileName.Kind.IMAGE
                    || file.kind() == ImageFileName.Kind.MANIFEST));
  }

  /** Opens a result of {@link #exportedFile} for reading. */
  BlockDevice open(ImageFileName file) throws IOException {
    return file.kind() == ImageFileName.Kind.IMAGE
        ? images.openImage(file.snapshot())
        : images.openManifest(file.snapshot());
  }

  /**
   * Returns whether an operation changes no file, so that it need not be queued with the changes.
   */
  static boolean changesNoFile(PoolRequest.ImageOperation operation) {
    return operation instanceof PoolRequest.ActivateImage
        || operation instanceof PoolRequest.QueryProgress
        || operation instanceof PoolRequest.QueryChanges;
  }

  /** Executes an operation of a node that may change the pool. */
  PoolReply execute(PoolRequest.ImageOperation operation, Exports exports)
      throws PoolException, InterruptedException {
    switch (operation) {
      case PoolRequest.PrepareImage(var id, var member, long size, int sector) ->
          images.prepare(id, member, size, sector);
      case PoolRequest.ActivateImage(var id, var time) -> images.activate(id, time);
      case PoolRequest.QueryProgress(var id) -> {
        return new PoolReply.Progress(images.progress(id));
      }
      case PoolRequest.FinishImage(var id) -> images.finish(id);
      case PoolRequest.AbandonImage(var id) -> images.abandon(id);
      case PoolRequest.RemoveImage(var id) -> {
        if (!withdraw(id, exports)) {
          throw new PoolException(
              Reason.IN_USE,
              "a client is reading snapshot %s; wait until its export or clone has finished"
                  .formatted(id.label()));
        }
        images.remove(id);
      }
      case PoolRequest.QueryUse(var id) -> {
        return new PoolReply.Use(!withdraw(id, exports) || images.isInUse(id));
      }
      case PoolRequest.QueryChanges(var id, var other, long from) -> {
        return new PoolReply.Changes(images.changes(id, other, from));
      }
      case PoolRequest.MarkImage(var id, boolean damaged) -> images.setDamaged(id, damaged);
      case PoolRequest.CloneImage(var id, var member, long dataOffset, long from) -> {
        return new PoolReply.Cloned(images.cloneInto(id, member, dataOffset, from));
      }
    }
    return new PoolReply.Done();
  }

  private static boolean withdraw(SnapshotId id, Exports exports)
      throws PoolException, InterruptedException {
    return exports.withdraw(id.manifestFileName()) && exports.withdraw(id.imageFileName());
  }
}
