package io.mirrorctl.nbd.client;

import static io.mirrorctl.nbd.FencedServer.node;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.LocalFile;
import io.mirrorctl.core.block.TimedFileReader;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.Transfer.Outcome;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.pool.DirectoryPool;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.nbd.server.ServedPool;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests when a node reads the file of a real pool server itself. The node's clock stands still. */
@Tag("slow")
@Timeout(TestTimeout.SECONDS)
class DirectReaderTest {
  private static final int BLOCK = 4096;
  private static final MemberFileName MEMBER = new MemberFileName("db", new UUID(1, 1), 1, false);

  @TempDir static Path shared;
  private static MountedImage xfs;
  private static Certificates certificates;
  private static NbdClientTls trusted;

  private final Env env = StallTolerantClock.env();
  private final AtomicLong nodeNanos = new AtomicLong();
  private final AtomicInteger serverReads = new AtomicInteger();
  private final ByteBuffer data = AlignedBuffers.shared().acquire(BLOCK).slice();
  private volatile Duration serverLatency = Duration.ZERO;

  @TempDir Path directory;
  private Path file;
  private ServedPool pool;
  private NbdServer server;
  private NbdUri uri;
  private RemotePool remote;
  private NbdDevice device;
  private volatile CountedFile exported;
  private long serverDescriptors;
  private Batch batch;
  private boolean awaited = true;
  private volatile boolean serverAwaits;

  private final class CountedFile extends ForwardingDevice implements LocalFile.Source {
    private final BlockDevice member;

    CountedFile(BlockDevice member) {
      super(member);
      this.member = member;
    }

    @Override
    public void read(long offset, ByteBuffer into) throws IOException {
      serverReads.incrementAndGet();
      nodeNanos.addAndGet(serverLatency.toNanos());
      super.read(offset, into);
    }

    @Override
    public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
      serverAwaits = batch.isAwaited();
      return false;
    }

    @Override
    public Optional<LocalFile> localFile() {
      return LocalFile.of(member);
    }
  }

  @BeforeAll
  static void prepare() throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.require(
        AioEngine.ofProcess().isPresent() && TimedFileReader.isSupported(),
        "Linux AIO and io_uring");
    xfs = MountedImage.create(shared.toRealPath(), "xfs", 512);
    certificates = new Certificates(shared.resolve("pki"), "localhost");
    trusted =
        certificates
            .trusting()
            .presenting(certificates.file("client-cert.pem"), certificates.file("client-key.pem"));
  }

  @AfterAll
  static void unmount() throws IOException {
    if (xfs != null) {
      xfs.close();
    }
  }

  @BeforeEach
  void start() throws Exception {
    Path files = Files.createTempDirectory(xfs.directory(), "pool");
    file = files.resolve(MEMBER.toString());
    UUID uuid = PoolMarker.adopt(files, Optional.of("c"), OptionalDouble.empty(), env).uuid();
    pool =
        new ServedPool(
            DirectoryPool.served(files, uuid, env),
            "",
            member -> exported = new CountedFile(member),
            env);
    NbdTls tls =
        NbdTls.of(
                NbdTls.Mode.REQUIRE,
                certificates.file("server-cert.pem"),
                certificates.file("server-key.pem"))
            .withClientAuthority(certificates.file("ca-cert.pem"));
    NbdServerConfig config = NbdServerConfig.on(new Endpoint.Tcp("127.0.0.1", 0)).withTls(tls);
    server = NbdServer.start(config, pool, Optional.of(directory.resolve("sockets")), env);
    uri = new NbdUri(true, server.addresses().getFirst(), "" + MEMBER, Optional.of("localhost"));
    remote = new RemotePool(uri, uuid, trusted, Optional.of(node(1, 6)), env);
    remote.claim("c");
    remote.create(MEMBER, MemberFileSize.sparse(2 * BLOCK));
    batch = AioEngine.ofProcess().orElseThrow().blockingBatch();
    Ticker still =
        new Ticker() {
          @Override
          public long read() {
            return nodeNanos.get();
          }
        };
    device = connect(2, new Env(still, env.wallClock(), env.random(), env.io(), env.timer()));
    write(0, 1);
    serverDescriptors = openDescriptors();
    awaitDirectRead(0, 1);
  }

  @AfterEach
  void stop() throws IOException {
    device.close();
    server.close();
    pool.close();
  }

  private NbdDevice connect(int number, Env nodeEnv) throws IOException {
    return NbdDevice.connect(
        uri, NbdClientConfig.DEFAULT.withTls(trusted).withNode(node(number, 5 + number)), nodeEnv);
  }

  private void write(long offset, int value) throws IOException {
    device.write(offset, ByteBuffer.allocate(BLOCK).put(0, (byte) value), WriteOption.NONE);
  }

  /** Reads a block asynchronously. The result is empty if the device declines. */
  private Optional<Outcome> read(long offset) {
    var outcome = new CompletableFuture<Outcome>();
    batch.setAwaited(awaited);
    if (!device.start(
        batch, offset, data.clear().put(0, (byte) -1), Transfer.read(outcome::complete))) {
      return Optional.empty();
    }
    batch.submitAndDeliver();
    return Optional.of(outcome.join());
  }

  private boolean isReadDirectly(long offset) {
    int before = serverReads.get();
    return read(offset).equals(Optional.of(Outcome.DONE)) && serverReads.get() == before;
  }

  private static void eventually(Callable<Boolean> condition) {
    await()
        .atMost(TestTimeout.AFTER)
        .pollInterval(Duration.ofMillis(5))
        .pollInSameThread()
        .until(condition);
  }

  private void awaitDirectRead(long offset, int expected) {
    eventually(() -> isReadDirectly(offset));
    assertThat(data.get(0)).isEqualTo((byte) expected);
  }

  private long openDescriptors() throws IOException {
    try (Stream<Path> descriptors = Files.list(Path.of("/proc/self/fd"))) {
      return descriptors.filter(this::leadsToFile).count();
    }
  }

  private boolean leadsToFile(Path descriptor) {
    try {
      return Files.readSymbolicLink(descriptor).equals(file);
    } catch (IOException closedMeanwhile) {
      return false;
    }
  }

  @Test
  void aDirectReadReturnsTheLastWrite() throws Exception {
    write(0, 2);
    awaitDirectRead(0, 2);
    device.writeZeroes(0, BLOCK, WriteOption.NONE);
    awaitDirectRead(0, 0);
  }

  @Test
  void anExpiredPermitNeedsAnotherReplyOfTheServer() {
    nodeNanos.addAndGet(DirectReader.PERMIT.toNanos());

    assertThat(isReadDirectly(0)).isFalse();
    assertThat(data.get(0)).isEqualTo((byte) 1);
    awaitDirectRead(0, 1);
  }

  @Test
  void aSlowServerGetsAllReads() {
    serverLatency = DirectReader.QUICK_READ.plusNanos(1);
    nodeNanos.addAndGet(DirectReader.PERMIT.toNanos());

    for (int i = 0; i < 20; i++) {
      assertThat(isReadDirectly(0)).isFalse();
    }
  }

  @Test
  void aServerAwaitsTheRequestsOfAClientThatSendsOneAtATime() {
    eventually(() -> {
      device.read(0, data.clear());
      return serverAwaits;
    });

    assertThat(serverAwaits).isTrue();
  }

  @Test
  void aReadAmongOthersGoesToTheServer() {
    awaited = false;

    assertThat(isReadDirectly(0)).isFalse();
  }

  @Test
  void aStartedReadWaitsForAFenceThatWasRequestedMeanwhile() {
    var outcome = new CompletableFuture<Outcome>();
    int before = serverReads.get();
    assertThat(device.start(batch, 0, data, Transfer.read(outcome::complete))).isTrue();

    device.fenceBeforeNextRequest(Map.of(3, 8L));
    batch.submit();

    eventually(() -> {
      nodeNanos.addAndGet(1_000_000); // The delay before a reconnection must pass.
      return outcome.isDone();
    });
    assertThat(outcome).isCompletedWithValue(Outcome.DONE);
    assertThat(serverReads).hasValueGreaterThan(before);
  }

  @Test
  void aFencedNodeCannotCompleteAStartedRead() throws Exception {
    var outcome = new CompletableFuture<Outcome>();
    assertThat(device.start(batch, 0, data, Transfer.read(outcome::complete))).isTrue();
    try (NbdDevice survivor = connect(1, env)) {
      var _ = survivor.fence(Map.of(2, 7L));
    }
    eventually(() -> !device.isConnected());

    batch.submit();
    device.close();

    assertThat(outcome.join()).isInstanceOf(Transfer.Failed.class);
  }

  @Test
  void theServerReportsWhyADirectReadHasFailed() throws Exception {
    try (var truncated = new RandomAccessFile(file.toFile(), "rw")) {
      truncated.setLength(BLOCK + 512);
    }

    assertThat(read(BLOCK).orElseThrow()).isInstanceOf(Transfer.Failed.class);
  }

  @Test
  void aGrownFileIsReadToItsNewEnd() throws Exception {
    remote.extend(MEMBER, MemberFileSize.sparse(3 * BLOCK));
    assertThat(device.remeasure()).isEqualTo(3 * BLOCK);
    write(2 * BLOCK, 3);

    awaitDirectRead(2 * BLOCK, 3);
  }

  @Test
  void anIdleNodeClosesTheFile() throws Exception {
    eventually(() -> openDescriptors() <= serverDescriptors);

    assertThat(device.isConnected()).isTrue();
    awaitDirectRead(0, 1);
  }

  @Test
  void anotherFileAtThePathIsNotOpened() throws Exception {
    LocalFile identity = exported.localFile().orElseThrow();
    TimedFileReader.open(identity).close();
    Files.move(Files.copy(file, file.resolveSibling("copy")), file, StandardCopyOption.ATOMIC_MOVE);

    assertThatExceptionOfType(DeviceException.class)
        .isThrownBy(() -> TimedFileReader.open(identity))
        .withMessageEndingWith("leads to another file");
  }
}
