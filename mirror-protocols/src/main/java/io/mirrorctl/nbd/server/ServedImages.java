package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.pool.DirectoryPool;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.core.pool.PoolImages;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.nbd.PoolReply;
import io.mirrorctl.nbd.PoolRequest;
import java.io.IOException;
import java.util.Optional;
import java.util.Set;

/** The requests and exports of a {@link ServedPool} that concern snapshots. */
record ServedImages(DirectoryPool pool) {
  /** The exports of the pool. */
  interface Exports {
    /** Closes a file until the end of the request, and returns false if a client has it open. */
    boolean withdraw(String file) throws PoolException, InterruptedException;
  }

  /**
   * Returns the file that an export's name denotes, if it is a finished or partial image or
   * manifest.
   */
  static Optional<ImageFileName> exportedFile(String name) {
    return ImageFileName.tryParse(name)
        .filter(file ->
            !file.temporary()
                && (file.isPartial()
                    || file.kind() == ImageFileName.Kind.IMAGE
                    || file.kind() == ImageFileName.Kind.MANIFEST));
  }

  /** Opens a result of {@link #exportedFile}. Only a partial file can be written. */
  BlockDevice open(ImageFileName file) throws IOException {
    PoolImages images = pool.images();
    return switch (file.kind()) {
      case PARTIAL_IMAGE -> images.builds().openPartialImage(file.snapshot());
      case PARTIAL_MANIFEST -> images.builds().openPartialManifest(file.snapshot());
      case IMAGE -> images.openImage(file.snapshot());
      case MANIFEST, SCRATCH, DAMAGE_MARK -> images.openManifest(file.snapshot());
    };
  }

  /** Returns the files that no other operation may use while an operation changes the pool. */
  static Set<String> files(PoolRequest.ImageOperation operation) {
    return operation instanceof PoolRequest.CloneImage clone
        ? Set.of(clone.member().toString())
        : Set.of(
            operation.id().imageFileName(),
            operation.id().manifestFileName(),
            ImageFileName.partialImage(operation.id()).toString(),
            ImageFileName.partialManifest(operation.id()).toString());
  }

  /** Executes an operation of a node that may change the pool. */
  PoolReply execute(PoolRequest.ImageOperation operation, Exports exports)
      throws PoolException, InterruptedException {
    PoolImages images = pool.images();
    switch (operation) {
      case PoolRequest.PrepareImage(var id, var member, long size, int sector) ->
          images.prepare(id, member, size, sector);
      case PoolRequest.ActivateImage(var id, var time) -> images.activate(id, time);
      case PoolRequest.QueryProgress(var id) -> {
        return new PoolReply.Progress(images.progress(id));
      }
      case PoolRequest.FinishImage(var id) -> images.finish(id);
      case PoolRequest.AbandonImage(var id) -> images.abandon(id);
      case PoolRequest.RemoveImage(var id, var ticket) -> {
        withdrawAll(id, exports);
        pool.removeImage(id, ticket);
      }
      case PoolRequest.PrepareBuild(var id, long size, var base, long growth) -> {
        // An idle export would keep the files of an interrupted attempt from being replaced.
        withdrawPartial(id, exports);
        return new PoolReply.Prepared(images.builds().prepareBuild(id, size, base, growth));
      }
      case PoolRequest.FinishBuild(var id) -> {
        withdrawAll(id, exports);
        images.builds().finishBuild(id);
      }
      case PoolRequest.DiscardBuild(var id) -> {
        withdrawPartial(id, exports);
        images.builds().discardBuild(id);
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

  private static void withdrawAll(SnapshotId id, Exports exports)
      throws PoolException, InterruptedException {
    if (!withdraw(id, exports)) {
      throw new PoolException(
          Reason.IN_USE,
          "a client is reading snapshot %s; wait until its export or clone has finished"
              .formatted(id.label()));
    }
    withdrawPartial(id, exports);
  }

  private static void withdrawPartial(SnapshotId id, Exports exports)
      throws PoolException, InterruptedException {
    if (!exports.withdraw(ImageFileName.partialManifest(id).toString())
        || !exports.withdraw(ImageFileName.partialImage(id).toString())) {
      throw new PoolException(
          Reason.IN_USE, "a node is copying snapshot %s; try again".formatted(id.label()));
    }
  }
}
