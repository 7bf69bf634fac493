package io.mirrorctl.volume.replica;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.copy.ImageFiller;
import io.mirrorctl.core.copy.ImageReceiver;
import io.mirrorctl.core.copy.ManifestReceiver;
import io.mirrorctl.core.copy.PieceHashes;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.copy.TransferBatch;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.pool.BuildCheckpoint;
import io.mirrorctl.core.pool.ImageBuilds;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.replica.ReplicaMessages.Begin;
import io.mirrorctl.volume.replica.ReplicaMessages.Changes;
import io.mirrorctl.volume.replica.ReplicaMessages.Checksums;
import io.mirrorctl.volume.replica.ReplicaMessages.Confirm;
import io.mirrorctl.volume.replica.ReplicaMessages.Differing;
import io.mirrorctl.volume.replica.ReplicaMessages.Offer;
import io.mirrorctl.volume.replica.ReplicaMessages.Request;
import io.mirrorctl.volume.replica.ReplicaMessages.Turn;
import io.mirrorctl.volume.snapshot.SnapshotBuilder;
import io.mirrorctl.volume.state.PoolInventory;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.ReplicaLink;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.ReplicaRecord.Pending;
import io.mirrorctl.volume.state.ReplicaRecord.Transfers;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.UnaryOperator;

/**
 * One attempt to finish a replica's pending transfer. Like a build, it works in turns, each of
 * which ends with a checkpoint.
 *
 * <p>Threading: one thread.
 */
final class IncomingTransfer {

  private enum Outcome {
    CONTINUE,
    FINISHED,
    /** The partial files cannot become this snapshot. */
    USELESS
  }

  private final ReplicaContext context;
  private final PoolInventory pools;
  private final ReplicaLink link;
  private final ReplicaView replica;
  private final SnapshotId id;
  private final UUID pool;
  private final long token;

  private ReplicaRecord record;
  private Optional<PieceHashes> hashes = Optional.empty();

  IncomingTransfer(ReplicaContext context, ReplicaLink link, ReplicaView replica) {
    this.context = context;
    this.pools = context.volumes().pools();
    this.link = link;
    this.replica = replica;
    this.record = replica.record();
    this.token = pending().token();
    this.pool = pending().pool();
    this.id = ReplicaIds.received(replica.name(), record.transfers().number(), token);
  }

  private Pending pending() {
    return record.transfers().pending().orElseThrow();
  }

  void run() throws IOException {
    // The listing shows the image if an earlier attempt has ended before its last step.
    Optional<SnapshotInfo> finished =
        replica.snapshots().stream().filter(one -> one.record().id().equals(id)).findFirst();
    if (finished.isPresent()) {
      complete(finished.get().record(), false);
      return;
    }
    Offer offer = begin();
    for (Outcome outcome = Outcome.CONTINUE; outcome != Outcome.FINISHED; ) {
      outcome = turn(offer);
      if (outcome == Outcome.USELESS) {
        pools.run(pool, holder -> holder.images().builds().discardBuild(id));
      }
    }
    pools.run(pool, holder -> holder.images().builds().finishBuild(id));
    complete(
        new SnapshotRecord(
            id.volume(),
            id.name(),
            id.uuid(),
            record.series(),
            SnapshotRecord.State.READY,
            pending().timeMillis(),
            offer.sizeBytes(),
            offer.sectorBytes(),
            VolumeRecord.NO_OWNER,
            List.of()),
        ReplicaIds.showsDemotedVolume(offer.origin()));
  }

  private Offer begin() throws IOException {
    long requested = context.now();
    List<Long> bases =
        replica.basesIn(pool).stream().map(one -> ReplicaIds.tokenOf(one.record())).toList();
    Offer offer =
        ReplicaMessages.decodeOffer(
            exchange(new Begin(token, bases, record.settings().intervalMillis())));
    if (offer.takenMillis().isPresent()) {
      long cycle =
          ReplicaSource.CYCLE_FACTOR
              * Math.clamp(offer.takenMillis().get(), 0, Duration.ofHours(1).toMillis());
      update(now -> {
        Transfers transfers = now.transfers();
        Pending old = transfers.pending().orElseThrow();
        var next = new Pending(token, pool, requested, old.percent(), old.advancedMillis());
        return now.with(
            new Transfers(transfers.number(), Optional.of(next), cycle, transfers.failure()));
      });
    }
    return offer;
  }

  private Outcome turn(Offer offer) throws IOException {
    long size = offer.sizeBytes();
    long limit = limitBytes(size);
    ImageBuilds.Base base = localBase(offer);
    // Each call fences the departed nodes, one of which may still be writing to these files.
    while (!pools.call(
        pool,
        holder ->
            holder
                .images()
                .builds()
                .prepareBuild(id, size, base, limit + Manifest.fileBytes(size)))) {
      checkWanted();
    }
    ImageBuilds builds = pools.usable(pool).pool().images().builds();
    try (BlockDevice manifest = builds.openPartialManifest(id);
        BlockDevice image = builds.openPartialImage(id)) {
      if (image.sizeBytes() != size) {
        return Outcome.USELESS;
      }
      BuildCheckpoint checkpoint = resume(manifest, offer);
      if (checkpoint.offset() < size) {
        checkpoint = receiveData(offer, checkpoint, manifest, image, limit);
        if (checkpoint.offset() < size) {
          noteProgress((int) (100 * checkpoint.offset() / size));
          return Outcome.CONTINUE;
        }
      }
      return receiveManifest(offer, checkpoint, manifest);
    }
  }

  private long limitBytes(long size) throws IOException {
    PoolListings listings = pools.refresh(pool);
    String label = pools.usable(pool).label();
    long limit =
        listings.usable(pool).map(status -> SnapshotBuilder.limitBytes(status, size)).orElse(0L);
    if (limit < ImageFiller.MIN_LIMIT_BYTES) {
      throw ArrayException.failed(
          "%s has no space to spare; enlarge it, or delete snapshots or other data in it"
              .formatted(label));
    }
    return limit;
  }

  /** Without a common base, the most similar file still saves most of the transfer. */
  private ImageBuilds.Base localBase(Offer offer) {
    PoolListings listings = pools.cached();
    return baseWith(offer.base())
        .or(() -> replica.newest().filter(this::isInPool))
        .<ImageBuilds.Base>map(one -> new ImageBuilds.Base.Image(one.record().id()))
        .or(() ->
            replica.volume().stream()
                .flatMap(volume -> volume.memberFiles().stream())
                .filter(file -> file.pool().equals(pool) && listings.listed(file).isPresent())
                .findFirst()
                .map(file ->
                    new ImageBuilds.Base.Member(
                        file.fileName(),
                        new VolumeLayout(VolumeLayout.MIN_BYTES, context.volumes().slots())
                            .dataOffsetBytes())))
        .or(() ->
            replica.received().stream()
                .filter(this::isInPool)
                .findFirst()
                .map(one -> new ImageBuilds.Base.Image(one.record().id())))
        .orElse(new ImageBuilds.Base.None());
  }

  private boolean isInPool(SnapshotInfo snapshot) {
    return snapshot.presentCopies().stream().anyMatch(copy -> copy.pool().equals(pool));
  }

  private Optional<SnapshotInfo> baseWith(Optional<Long> wanted) {
    return replica.basesIn(pool).stream()
        .filter(one -> wanted.equals(Optional.of(ReplicaIds.tokenOf(one.record()))))
        .findFirst();
  }

  /** Stores and returns what is still true of the partial image for this offer. */
  private BuildCheckpoint resume(BlockDevice manifest, Offer offer) throws IOException {
    Optional<BuildCheckpoint> found = BuildCheckpoint.read(manifest);
    BuildCheckpoint next =
        found.orElseGet(() ->
            new BuildCheckpoint(
                context.volumes().env().randomUuid(), Optional.empty(), 0, 0, Optional.empty()));
    if (next.origin().filter(origin -> !origin.equals(offer.origin())).isPresent()) {
      next = next.withOffset(0).withoutBase();
    }
    if (!next.base().equals(baseWith(offer.base()).map(one -> one.record().id()))) {
      next = next.withoutBase();
    }
    next = next.withOrigin(offer.origin());
    if (!found.equals(Optional.of(next))) {
      hashes = Optional.empty();
      next.write(manifest);
    }
    return next;
  }

  private BuildCheckpoint receiveData(
      Offer offer, BuildCheckpoint start, BlockDevice manifest, BlockDevice image, long limit)
      throws IOException {
    long from = start.offset();
    var turn = new Turn(offer.origin(), from, limit, record.settings().maxBytesPerSecond());
    try (var receiver =
        new ImageReceiver(image, offer.sizeBytes(), from, limit, context.volumes().env())) {
      long position;
      try {
        if (start.base().isEmpty()) {
          hashes = Optional.of(receiver.hashes(hashes));
        }
        Request request =
            start.base().isPresent()
                ? new Changes(turn, offer.base().orElseThrow())
                : new Differing(turn, hashes.orElseThrow());
        position = ReplicaMessages.decodePosition(exchange(request, receiver));
        receiver.checkEnd(from, position);
      } catch (IOException e) {
        try {
          var _ = advance(manifest, start, start.withOffset(receiver.flush()));
        } catch (IOException alsoFailed) {
          e.addSuppressed(alsoFailed);
        }
        throw e;
      }
      long _ = receiver.flush();
      return advance(manifest, start, start.withOffset(position));
    }
  }

  private static BuildCheckpoint advance(
      BlockDevice manifest, BuildCheckpoint start, BuildCheckpoint next) throws IOException {
    // A device reconnects by name, and may have reached the files of another attempt.
    if (!BuildCheckpoint.read(manifest).equals(Optional.of(start))) {
      throw new IOException("another node has continued the transfer");
    }
    next.write(manifest);
    return next;
  }

  private Outcome receiveManifest(Offer offer, BuildCheckpoint checkpoint, BlockDevice manifest)
      throws IOException {
    Optional<Long> baseToken = offer.base().filter(_ -> checkpoint.base().isPresent());
    Optional<SnapshotInfo> common = baseWith(baseToken);
    var description =
        new SnapshotDescription(
            id,
            record.series(),
            Instant.ofEpochMilli(pending().timeMillis()),
            offer.sizeBytes(),
            offer.sectorBytes());
    try (SnapshotReader base =
        common.isPresent() ? context.open(common.get().record(), "") : null) {
      var receiver =
          new ManifestReceiver(manifest, description, offer.combined(), Optional.ofNullable(base));
      var request = new Checksums(offer.origin(), baseToken, record.settings().maxBytesPerSecond());
      if (receiver.finish(ReplicaMessages.decodeDigest(exchange(request, noting(receiver))))) {
        var _ = ManifestReceiver.verify(manifest);
        return Outcome.FINISHED;
      }
    }
    if (common.isEmpty()) {
      throw new IOException("the source has sent checksums that do not match their digest");
    }
    // The bases of the two sites differ, so everything is compared.
    var _ = advance(manifest, checkpoint, checkpoint.withOffset(0).withoutBase());
    return Outcome.CONTINUE;
  }

  /** The checksums of a large first transfer take long enough for it to count as stalled. */
  private TransferBatch.Sink noting(TransferBatch.Sink batches) {
    Env env = context.volumes().env();
    var noted = new AtomicLong(env.millis());
    return batch -> {
      batches.accept(batch);
      if (env.millis() - noted.get() >= SnapshotBuilder.TURN.toMillis()) {
        noted.set(env.millis());
        noteProgress(99);
      }
    };
  }

  private void noteProgress(int percent) throws IOException {
    long time = context.now();
    update(now -> {
      var next =
          new Pending(
              token, pool, now.transfers().pending().orElseThrow().timeMillis(), percent, time);
      return now.with(now.transfers().withPending(Optional.of(next)).withFailure(Optional.empty()));
    });
  }

  /**
   * Records the snapshot and the end of the transfer, and then lets the source drop its old base.
   */
  private void complete(SnapshotRecord snapshot, boolean isFinal) throws IOException {
    boolean _ =
        context
            .snapshotRecords()
            .locked((_, current) -> {
              if (!current.containsKey(id.uuid()) && snapshot.array().equals(record.series())) {
                context
                    .snapshotRecords()
                    .write(
                        id.uuid(),
                        Optional.empty(),
                        Optional.of(snapshot.withPools(List.of(pool))));
              }
              return true;
            });
    var _ = pools.refresh(pool);
    context.change(
        replica,
        now ->
            !isPending(now)
                ? now
                : now.with(
                        now.transfers().withPending(Optional.empty()).withFailure(Optional.empty()))
                    .with(
                        now.handover()
                            .withNumbers(
                                now.handover().wantedNumber(),
                                isFinal ? now.transfers().number() : 0)));
    var _ = context.exchangeBriefly(link, new Confirm(token));
  }

  private boolean isPending(ReplicaRecord stored) {
    return stored.transfers().pending().filter(one -> one.token() == token).isPresent();
  }

  private void update(UnaryOperator<ReplicaRecord> change) throws IOException {
    record =
        context
            .change(replica, now -> isPending(now) ? change.apply(now) : now)
            .filter(this::isPending)
            .orElseThrow(IncomingTransfer::cancelled);
  }

  private byte[] exchange(Request request) throws IOException {
    return exchange(
        request,
        _ -> {
          throw new IOException("the source has sent data that was not requested");
        });
  }

  private byte[] exchange(Request request, TransferBatch.Sink batches) throws IOException {
    checkWanted();
    return link.exchange(
        ReplicaMessages.encode(request),
        batch -> {
          checkWanted();
          if (batch.length > 0) {
            batches.accept(batch);
          }
        });
  }

  private void checkWanted() throws IOException {
    if (!context.volumes().host().isCoordinator()
        || context
            .records()
            .replication()
            .replica(replica.name())
            .filter(now -> now.source().equals(record.source()))
            .filter(now ->
                context.view(replica.name(), now, List.of()).role() == ReplicaView.Role.FOLLOWING)
            .isEmpty()) {
      throw cancelled();
    }
  }

  private static IOException cancelled() {
    return new IOException("the transfer was interrupted by a change at the replica's site");
  }
}
