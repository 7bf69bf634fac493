package io.mirrorctl.volume.replica;

import com.google.common.hash.HashCode;
import com.google.common.primitives.Longs;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.ImageSender;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.copy.TransferBatch;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.volume.replica.ReplicaMessages.Begin;
import io.mirrorctl.volume.replica.ReplicaMessages.Changes;
import io.mirrorctl.volume.replica.ReplicaMessages.Checksums;
import io.mirrorctl.volume.replica.ReplicaMessages.Confirm;
import io.mirrorctl.volume.replica.ReplicaMessages.Differing;
import io.mirrorctl.volume.replica.ReplicaMessages.Offer;
import io.mirrorctl.volume.replica.ReplicaMessages.Probe;
import io.mirrorctl.volume.replica.ReplicaMessages.Request;
import io.mirrorctl.volume.replica.ReplicaMessages.Turn;
import io.mirrorctl.volume.snapshot.SnapshotBuilder;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.Replication;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SourceRecord;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.Waits;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Executes the requests of replicas. Any node that runs a volume can serve its replica, because the
 * transfer snapshots hold all state.
 *
 * <p>Threading: any thread.
 */
final class ReplicaSource {

  /** Transfer snapshots take at most a quarter of the time. */
  static final int CYCLE_FACTOR = 4;

  private static final Duration SENT_RESOLUTION = Duration.ofMinutes(1);

  private final ReplicaContext context;
  private final Env env;

  /** For each volume, the time before which this node takes no further transfer snapshot. */
  private final Map<UUID, Long> restMillis = new ConcurrentHashMap<>();

  ReplicaSource(ReplicaContext context) {
    this.context = context;
    this.env = context.volumes().env();
  }

  /** Implements {@link Replicas#serve}. */
  byte[] serve(UUID array, byte[] request, String localHost, TransferBatch.Sink batches)
      throws IOException {
    VolumeRecord volume =
        context
            .records()
            .current()
            .find(array)
            .filter(one -> one.state() == VolumeRecord.State.READY)
            .orElseThrow(() ->
                ArrayException.failed(
                    "the volume of this grant has been deleted; a new volume of its name needs a new grant"));
    var _ = context.volumes().running(volume);
    if (request.length == 0) {
      return request;
    }
    Request decoded = ReplicaMessages.decodeRequest(request);
    if (decoded instanceof Begin) {
      // A snapshot with this token may still be in progress for an interrupted request.
      context.snapshots().awaitIdle(array);
    }
    Replication replication = context.latest();
    SourceRecord record =
        replication
            .source(array)
            .orElseThrow(() ->
                ArrayException.failed(
                    "%1$s is no longer replicated; issue a new grant with mirrorctl replicate %1$s --grant"
                        .formatted(volume.name())));
    List<SnapshotInfo> all = context.snapshots().refresh();
    if (!(decoded instanceof Probe(boolean promoted) && promoted)) {
      checkIsSource(volume, replication, all);
    }
    var session = new Session(volume, record, all, localHost, batches);
    return switch (decoded) {
      case Probe probe -> ReplicaMessages.encode(session.probe(probe));
      case Begin begin -> ReplicaMessages.encode(session.begin(begin));
      case Changes changes -> Longs.toByteArray(session.send(changes));
      case Differing differing -> Longs.toByteArray(session.send(differing));
      case Checksums checksums -> session.send(checksums).asBytes();
      case Confirm confirm -> session.confirm(confirm.token());
    };
  }

  private void checkIsSource(VolumeRecord volume, Replication replication, List<SnapshotInfo> all)
      throws ArrayException {
    if (isOutdated(volume, replication, all)) {
      throw ArrayException.failed(
          "%s is itself a replica at the source, and has not been promoted"
              .formatted(volume.name()));
    }
  }

  /** Returns whether a volume has been demoted, and has received newer data since. */
  boolean isOutdated(VolumeRecord volume, Replication replication, List<SnapshotInfo> all) {
    return replication
        .replica(volume.name())
        .filter(replica -> context.view(volume.name(), replica, all).isOutdated())
        .isPresent();
  }

  /** Returns why a volume's pools cannot afford transfer snapshots, as a clause. */
  Optional<String> lackOfSpace(VolumeRecord volume) {
    PoolListings pools = context.volumes().pools().cached();
    return volume.memberFiles().stream()
        .map(VolumeFile::pool)
        .filter(pool -> pools.usable(pool).filter(status -> status.space().isFull()).isPresent())
        .findFirst()
        .map(pool ->
            "the source's pool %s is at least 90%% full; free space in it"
                .formatted(pools.label(pool)));
  }

  /** Deletes the transfer snapshots of a volume, except those with the given tokens. */
  void deleteTransfers(UUID array, List<SnapshotInfo> all, Set<Long> kept) throws IOException {
    for (SnapshotInfo one : all) {
      if (ReplicaIds.isTransferOf(one.record(), array)
          && !kept.contains(ReplicaIds.tokenOf(one.record()))) {
        context.tryDelete(one.record());
      }
    }
  }

  void change(UUID array, UnaryOperator<SourceRecord> change) throws IOException {
    context.records().updateSource(array, stored -> stored.map(change));
  }

  /** One request, which can reach only the snapshots that its grant covers. */
  private final class Session {

    private final VolumeRecord volume;
    private final SourceRecord record;
    private final List<SnapshotInfo> all;
    private final String localHost;
    private final TransferBatch.Sink batches;
    private long sentMillis;

    Session(
        VolumeRecord volume,
        SourceRecord record,
        List<SnapshotInfo> all,
        String localHost,
        TransferBatch.Sink batches) {
      this.volume = volume;
      this.record = record;
      this.all = all;
      this.localHost = localHost;
      this.batches = batches;
      this.sentMillis = record.sentMillis();
    }

    ReplicaMessages.State probe(Probe probe) throws IOException {
      if (probe.promoted() != record.peerPromoted()) {
        change(volume.uuid(), now -> now.withPeerPromoted(probe.promoted()));
      }
      PoolListings pools = context.volumes().pools().cached();
      return new ReplicaMessages.State(
          context.volumes().running(volume).array().incomplete().isDemoted(),
          volume.memberFiles().stream()
              .flatMap(file -> pools.listed(file).stream())
              .mapToLong(file -> Math.min(file.allocatedBytes(), volume.sizeBytes()))
              .max()
              .orElse(0));
    }

    /** Returns the intact snapshots that the volume has sent or received. */
    private Stream<SnapshotRecord> readable() {
      return all.stream()
          .filter(one -> !one.intactCopies().isEmpty())
          .map(SnapshotInfo::record)
          .filter(one -> one.state() == SnapshotRecord.State.READY)
          .filter(one ->
              ReplicaIds.isTransferOf(one, volume.uuid())
                  || one.array().equals(ReplicaIds.seriesOf(volume.uuid())));
    }

    private Optional<SnapshotRecord> find(long token) {
      return readable().filter(one -> ReplicaIds.tokenOf(one) == token).findFirst();
    }

    private Optional<SnapshotRecord> findTransfer(long token) {
      return find(token).filter(one -> ReplicaIds.isTransfer(one.id()));
    }

    Offer begin(Begin request) throws IOException {
      checkSpace();
      Optional<Long> base =
          request.bases().stream().filter(token -> find(token).isPresent()).findFirst();
      Optional<SnapshotRecord> resumed = findTransfer(request.token());
      deleteTransfers(
          volume.uuid(),
          all,
          Stream.concat(base.stream(), resumed.map(ReplicaIds::tokenOf).stream())
              .collect(Collectors.toSet()));
      long interval =
          Math.clamp(
              request.intervalMillis(),
              Replicas.MIN_INTERVAL.toMillis(),
              Replicas.MAX_INTERVAL.toMillis());
      change(volume.uuid(), now -> now.withTransfer(interval));
      if (resumed.isPresent()) {
        return offer(resumed.get(), base, Optional.empty());
      }
      long rest = restMillis.getOrDefault(volume.uuid(), env.millis()) - env.millis();
      if (rest > 0 && !context.volumes().isDemoted(volume.uuid())) {
        Waits.sleep(Duration.ofMillis(rest), env);
      }
      batches.accept(new byte[0]); // This fails if the replica has disconnected meanwhile.
      long start = env.millis();
      SnapshotRecord taken = take(request.token()).record();
      long time = env.millis() - start;
      restMillis.put(volume.uuid(), start + CYCLE_FACTOR * time);
      return offer(taken, base, Optional.of(time));
    }

    private SnapshotInfo take(long token) throws IOException {
      if (context.volumes().isDemoted(volume.uuid())) {
        // Only the owner of a volume changes its flag.
        try (var ownership = context.records().own(volume, VolumeRecords.COMMAND_TIMEOUT)) {
          if (context.volumes().isDemoted(volume.uuid())) {
            return context.snapshots().createTransfer(volume, token, Optional.of(ownership));
          }
        }
      }
      return context.snapshots().createTransfer(volume, token, Optional.empty());
    }

    private Offer offer(SnapshotRecord origin, Optional<Long> base, Optional<Long> takenMillis)
        throws IOException {
      try (SnapshotReader reader = context.open(origin, localHost)) {
        return new Offer(
            origin.uuid(),
            base,
            origin.sizeBytes(),
            origin.sectorBytes(),
            reader.isCombined(),
            takenMillis);
      }
    }

    long send(Changes request) throws IOException {
      Turn turn = request.turn();
      try (SnapshotReader origin = openOrigin(turn.origin());
          SnapshotReader base = open(find(request.base()))) {
        return sender(origin, turn)
            .sendChanges(base, turn.from(), turn.limitBytes(), SnapshotBuilder.TURN);
      }
    }

    long send(Differing request) throws IOException {
      Turn turn = request.turn();
      try (SnapshotReader origin = openOrigin(turn.origin())) {
        return sender(origin, turn)
            .sendDiffering(request.known(), turn.from(), turn.limitBytes(), SnapshotBuilder.TURN);
      }
    }

    HashCode send(Checksums request) throws IOException {
      try (SnapshotReader origin = openOrigin(request.origin());
          SnapshotReader base =
              request.base().isPresent() ? open(find(request.base().get())) : null) {
        return sender(origin, request.bytesPerSecond()).sendChecksums(Optional.ofNullable(base));
      }
    }

    byte[] confirm(long token) throws IOException {
      Optional<SnapshotRecord> confirmed = findTransfer(token);
      if (confirmed.isPresent()) {
        change(volume.uuid(), now -> now.withTimes(confirmed.get().timeMillis(), now.sentMillis()));
        deleteTransfers(volume.uuid(), all, Set.of(token));
      }
      return new byte[0];
    }

    private SnapshotReader openOrigin(UUID origin) throws IOException {
      return open(
          findTransfer(origin.getMostSignificantBits()).filter(one -> one.uuid().equals(origin)));
    }

    private SnapshotReader open(Optional<SnapshotRecord> snapshot) throws IOException {
      checkSpace();
      return context.open(
          snapshot.orElseThrow(() ->
              ArrayException.failed(
                  "the source no longer has a snapshot of this transfer, which is about to begin again")),
          localHost);
    }

    private ImageSender sender(SnapshotReader origin, Turn turn) throws IOException {
      if (turn.from() >= origin.description().sizeBytes()) {
        throw new IOException("the requested position is outside the volume");
      }
      return sender(origin, turn.bytesPerSecond());
    }

    /** A replica must not keep a snapshot open, and thus alive, by reading it slowly. */
    private ImageSender sender(SnapshotReader origin, long bytesPerSecond) {
      return new ImageSender(
          origin,
          bytesPerSecond == 0 ? 0 : Math.max(bytesPerSecond, Replicas.MIN_BYTES_PER_SECOND),
          batch -> {
            checkSpace();
            batches.accept(batch);
            noteSent();
          });
    }

    private void noteSent() throws IOException {
      long now = context.now();
      if (record.lastMillis() == 0 && Math.abs(now - sentMillis) >= SENT_RESOLUTION.toMillis()) {
        sentMillis = now;
        change(volume.uuid(), stored -> stored.withTimes(stored.lastMillis(), now));
      }
    }

    private void checkSpace() throws IOException {
      Optional<String> lack = lackOfSpace(volume);
      if (lack.isPresent()) {
        change(volume.uuid(), now -> now.withRefusal(lack.get()));
        throw ArrayException.failed(lack.get());
      }
    }
  }
}
