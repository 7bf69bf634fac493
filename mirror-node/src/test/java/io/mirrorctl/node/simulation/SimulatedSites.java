package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedVolumes.BLOCK;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.ChecksumFunction;
import io.mirrorctl.core.copy.TransferBatch;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.replica.ReplicaReport;
import io.mirrorctl.volume.replica.Replicas;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.ReplicaLink;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.VolumeRequest;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;

/**
 * Two sites with a faulty link, and their operator. The volume {@code v} begins at the main site. A
 * grant is the UUID of its volume.
 */
final class SimulatedSites {

  private static final Duration POLL = Duration.ofMillis(20);
  private static final Duration SILENCE = Duration.ofSeconds(60);

  final SimulatedVolumes main;
  final SimulatedVolumes remote;

  /** The data of each transfer snapshot, by its token. */
  private final Map<Long, byte[]> origins = new HashMap<>();

  private final Map<String, SimulatedVolumes> grants = new HashMap<>();
  private boolean isCut;
  private long linkBytes;
  private Runnable batchListener = () -> {};

  SimulatedSites(SimulatedVolumes main, int remotePools) throws IOException {
    this.main = main;
    this.remote = main.secondSite(remotePools);
    for (SimulatedVolumes site : List.of(main, remote)) {
      site.setSites(this);
      site.setReplaceAfter(Optional.empty());
    }
    create("v");
  }

  void create(String name) throws IOException {
    var request = new VolumeRequest(name, SimulatedVolumes.SIZE, 2, 0, List.of(), false);
    main.execute(node -> node.volumes().create(request, false));
    main.awaitInSync(name);
  }

  // The link.

  void setCut(boolean next) {
    isCut = next;
  }

  /** Cuts the link when it has carried some more batches. */
  void cutAfter(int batches) {
    var remaining = new AtomicInteger(batches);
    batchListener = () -> isCut |= remaining.decrementAndGet() == 0;
  }

  boolean isCut() {
    return isCut;
  }

  /** Returns the bytes that sources have sent since the last call. */
  long takeLinkBytes() {
    long bytes = linkBytes;
    linkBytes = 0;
    return bytes;
  }

  ReplicaLink connect(SimulatedNodeProcess replica, String grant) throws IOException {
    replica.sleep(POLL);
    SimulatedVolumes site = grants.get(grant);
    SimulatedNodeProcess source =
        site.liveNodes().stream()
            .filter(_ -> !isCut)
            .findFirst()
            .orElseThrow(() -> new IOException("the source is unreachable"));
    return new Link(replica, source, UUID.fromString(grant));
  }

  private final class Link implements ReplicaLink {

    private final SimulatedNodeProcess replica;
    private final SimulatedNodeProcess source;
    private final UUID array;
    private final Deque<byte[]> inFlight = new ArrayDeque<>();
    private boolean isClosed;

    Link(SimulatedNodeProcess replica, SimulatedNodeProcess source, UUID array) {
      this.replica = replica;
      this.source = source;
      this.array = array;
    }

    @Override
    public byte[] exchange(byte[] request, TransferBatch.Sink batches) throws IOException {
      CompletableFuture<byte[]> result =
          main.submit(
              source, node -> node.volumes().replicas().serve(array, request, "", this::send));
      for (long heard = replica.env().millis(); ; ) {
        replica.sleep(POLL);
        heard = source.process().isRunning() ? replica.env().millis() : heard;
        if (isCut
            || source.process().isKilled()
            || replica.env().millis() - heard > SILENCE.toMillis()) {
          throw new IOException("the link has failed");
        } else if (!inFlight.isEmpty()) {
          linkBytes += inFlight.getFirst().length;
          batches.accept(inFlight.removeFirst());
          batchListener.run();
        } else if (result.isDone()) {
          noteOrigins();
          return Await.join(result);
        }
      }
    }

    private void send(byte[] batch) throws IOException {
      noteOrigins();
      do {
        source.sleep(POLL);
        if (isClosed || replica.process().isKilled()) {
          throw new IOException("the replica has disconnected");
        }
      } while (!inFlight.isEmpty());
      if (batch.length > 0) {
        inFlight.add(batch);
      }
    }

    @Override
    public void close() {
      isClosed = true;
    }
  }

  private void noteOrigins() {
    Stream.of(main, remote)
        .flatMap(SimulatedSites::images)
        .filter(image -> ReplicaIds.isTransfer(image.getKey()))
        .forEach(image ->
            origins.put(image.getKey().uuid().getMostSignificantBits(), data(image.getValue())));
  }

  static Stream<Map.Entry<SnapshotId, SimulatedImages.Files>> images(SimulatedVolumes site) {
    return site.pools().stream().flatMap(pool -> pool.disk().images().entrySet().stream());
  }

  static byte[] data(SimulatedImages.Files files) {
    return files.image().peek(0, (int) files.image().size());
  }

  // Commands.

  private SimulatedVolumes otherThan(SimulatedVolumes site) {
    return site == main ? remote : main;
  }

  UUID grant(SimulatedVolumes source, String name) throws IOException {
    UUID array =
        source.call(source.nodeRunning(name), node -> node.volumes().replicas().grant(name)).uuid();
    grants.put(array.toString(), source);
    return array;
  }

  /** Makes a site follow the other one. The limit for the link makes the batches small. */
  void follow(SimulatedVolumes site, boolean force) throws IOException {
    UUID array = grant(otherThan(site), "v");
    var options =
        new Replicas.Options(
            Optional.of(new ReplicaRecord.Source(array.toString(), "other", "v", array)),
            Optional.of(Replicas.MIN_INTERVAL),
            OptionalLong.of(Replicas.MIN_BYTES_PER_SECOND),
            OptionalInt.empty(),
            force);
    site.execute(node -> node.volumes().replicas().follow("v", options));
  }

  /** Waits for a new snapshot, and checks that it has the given data. */
  void transfer(SimulatedVolumes site, byte[] expected) throws IOException {
    site.execute(node -> node.volumes().replicas().awaitTransfer("v", (_, _) -> {}));
    checkImages();
    byte[] newest =
        images(site)
            .filter(image -> image.getKey().name().startsWith("replica-"))
            .max(
                Comparator.comparingInt(image ->
                    Integer.parseInt(image.getKey().name().substring("replica-".length()))))
            .map(image -> data(image.getValue()))
            .orElseThrow();
    assertThat(Arrays.mismatch(newest, expected))
        .as("the first wrong byte of the newest snapshot")
        .isEqualTo(-1);
  }

  void demote(SimulatedVolumes site) throws IOException {
    boolean _ =
        site.call(
            site.nodeRunning("v"),
            node -> {
              node.volumes().replicas().demote("v", false, (_, _) -> () -> {});
              return true;
            });
  }

  @CanIgnoreReturnValue
  Replicas.Promoted promote(SimulatedVolumes site, boolean force) throws IOException {
    return site.call(
        site.anyNode(),
        node ->
            node.volumes().replicas().promote("v", Optional.empty(), force, false, (_, _) -> {}));
  }

  List<ReplicaReport> reports(SimulatedVolumes site) {
    try {
      return site.call(site.anyNode(), node -> node.volumes().replicas().refresh());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  List<String> snapshots(SimulatedVolumes site) {
    return images(site).map(image -> image.getKey().name()).distinct().toList();
  }

  // Data.

  /** Writes incompressible data to every other block of a range, and returns the whole volume. */
  @CanIgnoreReturnValue
  byte[] write(SimulatedVolumes site, int firstBlock, int blocks) throws IOException {
    boolean _ =
        site.call(
            site.nodeRunning("v"),
            node -> {
              BlockDevice device = node.core().arrays().find("v").clientDevice();
              for (int index = 0; index < blocks; index++) {
                byte[] data = new byte[BLOCK];
                main.simulation().random().nextBytes(data);
                device.write((firstBlock + 2L * index) * BLOCK, ByteBuffer.wrap(data));
              }
              device.flush();
              return true;
            });
    return read(site);
  }

  byte[] read(SimulatedVolumes site) throws IOException {
    return site.call(
        site.nodeRunning("v"),
        node -> {
          BlockDevice device = node.core().arrays().find("v").clientDevice();
          ByteBuffer all = ByteBuffer.allocate(Math.toIntExact(device.sizeBytes()));
          ClientWrites.read(device, 0, all);
          return all.array();
        });
  }

  void assertVolume(SimulatedVolumes site, byte[] expected) throws IOException {
    assertThat(Arrays.mismatch(read(site), expected))
        .as("the first wrong byte of the volume")
        .isEqualTo(-1);
  }

  /** Checks that every received image equals its origin, and matches its manifest. */
  void checkImages() throws IOException {
    for (var image : Stream.of(main, remote).flatMap(SimulatedSites::images).toList()) {
      SnapshotId id = image.getKey();
      if (id.name().startsWith("replica-")) {
        byte[] data = data(image.getValue());
        assertThat(Arrays.mismatch(data, origins.get(id.uuid().getMostSignificantBits())))
            .as("the first wrong byte of %s", id.label())
            .isEqualTo(-1);
        BlockChecksums stored =
            Manifest.read(image.getValue().manifest().local()).checksums(0, data.length);
        for (int block = 0; block < data.length / BLOCK; block++) {
          assertThat(
                  ChecksumFunction.matches(
                      stored.get(block), ByteBuffer.wrap(data).slice(block * BLOCK, BLOCK)))
              .as("the checksum of block %d of %s", block, id.label())
              .isTrue();
        }
      }
    }
  }
}
