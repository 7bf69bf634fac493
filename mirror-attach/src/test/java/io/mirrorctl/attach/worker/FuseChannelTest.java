package io.mirrorctl.attach.worker;

import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.invoke.MethodHandle;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Only child processes access the file, as {@link FuseChannel} requires. */
@Timeout(TestTimeout.SECONDS)
class FuseChannelTest {
  private static final int BYTES = 3 << 20;

  @TempDir Path directory;
  private final VolatileCacheNodes nodes = new VolatileCacheNodes(BYTES);
  private Path file;
  private SimulatedWorker worker;
  private CompletableFuture<Boolean> served;
  private volatile boolean copiesFail;
  private FusePipes openPipes;
  private final Random faults = new Random(1);
  private final AtomicInteger failedReceives = new AtomicInteger();
  private final AtomicInteger failedReplies = new AtomicInteger();

  @BeforeEach
  void mountFile() throws IOException {
    HostPrerequisites.requireRoot();
    file = Files.createFile(directory.resolve("file"));
    mount(true, true);
  }

  /** Mounts the file. The worker is killed repeatedly during every test. */
  private void mount(boolean discards, boolean pipes) throws IOException {
    NativeFileDescriptor kernel = FuseChannel.mount(file);
    NativeFileDescriptor requestPipe = FusePipes.createRequestPipe();
    var geometry = new AttachedDeviceGeometry(BYTES, 512, discards);
    worker =
        new SimulatedWorker(
            nodes,
            log ->
                pipes
                    ? new FaultingChannel(kernel, requestPipe, log, geometry)
                    : new InterruptedReader(
                        kernel, log, new FuseChannel(kernel, null, log, geometry)),
            1);
    worker.killOneIn = 12;
    served =
        Await.start(
            Env.system().io(),
            () -> {
              try (kernel;
                  requestPipe) {
                while (worker.forwarder.lastReceiveResult()
                    != KernelBlockRequestChannel.ReceiveResult.CLOSED) {
                  worker.step();
                  LockSupport.parkNanos(200_000);
                }
                return true;
              }
            });
  }

  /**
   * While {@link #copiesFail} is set, this channel leaves each message in the log as a killed
   * worker would. The kernel cannot pin the pages for the data of a write, and so copies only its
   * header.
   */
  private final class InterruptedReader implements KernelBlockRequestChannel {
    private static final long UNMAPPED_ADDRESS = 4096;

    private final NativeFileDescriptor kernel;
    private final RequestLog log;
    private final FuseChannel real;
    private final IoVector vector = new IoVector();

    InterruptedReader(NativeFileDescriptor kernel, RequestLog log, FuseChannel real) {
      this.kernel = kernel;
      this.log = log;
      this.real = real;
    }

    @Override
    public ReceiveResult receive(KernelRequest request) {
      int message = log.messageStart(request);
      if (copiesFail && log.memory().getInt(message) == 0 && log.assignPages(request, 1 << 20)) {
        vector.set(log.address(message), 80, UNMAPPED_ADDRESS, 1 << 20);
        int result = LibcFunction.READV.call(kernel.descriptor(), vector.address(), IoVector.COUNT);
        if (result == -LibcFunction.EAGAIN) {
          return ReceiveResult.NOTHING;
        }
      }
      return real.receive(request);
    }

    @Override
    public boolean reply(KernelRequest request) {
      return real.reply(request);
    }

    @Override
    public boolean isReplyStarted(KernelRequest request) {
      return real.isReplyStarted(request);
    }

    @Override
    public void growTo(long bytes) throws IOException {
      real.growTo(bytes);
    }
  }

  private void closePipes() {
    if (openPipes != null) {
      openPipes.close();
      openPipes = null;
    }
  }

  /**
   * While {@link #copiesFail} is set, this channel often makes one page of the log inaccessible.
   * The kernel's copy then ends at that page, as it does when a page fault meets SIGKILL. A new
   * channel continues, as the next worker would.
   */
  private final class FaultingChannel implements KernelBlockRequestChannel {
    private static final int PROT_NONE = 0;
    private static final int PROT_READ_WRITE = 3;

    @SuppressWarnings("restricted")
    private static final MethodHandle MPROTECT =
        Linker.nativeLinker()
            .downcallHandle(
                Linker.nativeLinker().defaultLookup().findOrThrow("mprotect"),
                FunctionDescriptor.of(JAVA_INT, JAVA_LONG, JAVA_LONG, JAVA_INT));

    private final NativeFileDescriptor kernel;
    private final NativeFileDescriptor requestPipe;
    private final RequestLog log;
    private final AttachedDeviceGeometry geometry;
    private FuseChannel real;

    FaultingChannel(
        NativeFileDescriptor kernel,
        NativeFileDescriptor requestPipe,
        RequestLog log,
        AttachedDeviceGeometry geometry) {
      this.kernel = kernel;
      this.requestPipe = requestPipe;
      this.log = log;
      this.geometry = geometry;
      restart();
    }

    private void restart() {
      closePipes();
      try {
        openPipes = new FusePipes(kernel, requestPipe);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
      real = new FuseChannel(kernel, openPipes, log, geometry);
    }

    private <T> T withFaults(KernelRequest request, AtomicInteger failures, Supplier<T> call) {
      int hostPage = LibcFunction.GETPAGESIZE.call(0, 0, 0);
      while (copiesFail && faults.nextInt(4) > 0) {
        // The first data page may share a host page with the slots, which the channel accesses.
        long page = log.address(log.dataStart(request) + hostPage + faults.nextInt(200 << 10));
        protect(page / hostPage * hostPage, PROT_NONE);
        try {
          return call.get();
        } catch (IllegalStateException e) {
          failures.incrementAndGet();
          restart();
        } finally {
          protect(page / hostPage * hostPage, PROT_READ_WRITE);
        }
      }
      return call.get();
    }

    private static void protect(long page, int protection) {
      try {
        int _ = (int) MPROTECT.invokeExact(page, 1L, protection);
      } catch (Throwable t) {
        throw new AssertionError(t);
      }
    }

    @Override
    public ReceiveResult receive(KernelRequest request) {
      if (!real.isReceiveStarted(request) && !log.assignPages(request, 1 << 20)) {
        return ReceiveResult.NO_ROOM;
      }
      return withFaults(request, failedReceives, () -> real.receive(request));
    }

    @Override
    public boolean reply(KernelRequest request) {
      return withFaults(request, failedReplies, () -> real.reply(request));
    }

    @Override
    public boolean isReplyStarted(KernelRequest request) {
      return real.isReplyStarted(request);
    }

    @Override
    public void growTo(long bytes) throws IOException {
      real.growTo(bytes);
    }
  }

  @AfterEach
  void unmount() throws IOException {
    if (served != null) {
      run("umount", file.toString());
      served.join();
      closePipes();
      worker.close();
    }
  }

  @CanIgnoreReturnValue
  private static String run(String... command) throws IOException {
    Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
    String output = new String(process.getInputStream().readAllBytes(), UTF_8).strip();
    if (process.onExit().join().exitValue() != 0) {
      throw new IOException(output);
    }
    return output;
  }

  private void copy(Path from, Path to, String... more) throws IOException {
    var command = new ArrayList<>(List.of("dd", "if=" + from, "of=" + to, "bs=1M"));
    command.addAll(List.of(more));
    String _ = run(command.toArray(String[]::new));
  }

  @Tag("slow")
  @Test
  void aKillDuringAPageFaultFailsNoRequest() throws IOException {
    copiesFail = true;
    for (int seed = 0; failedReceives.get() < 10 || failedReplies.get() < 10; seed++) {
      writeAndReadBack(seed);
    }
  }

  @PlantsBugs
  @ParameterizedTest
  @CsvSource(
      delimiter = '#',
      textBlock =
          """
          fuse-pipe-offset: the rest of a request overwrites its start # log.dataStart(request) + data # log.dataStart(request) # expected
          fuse-pipe-reply: the kernel copies a reply from the log # pipes != null && dataBytes > 0 # false # Input/output error
          """)
  void aPlantedBugIsFound(String name, String right, String wrong, String symptom)
      throws Exception {
    PlantedBug.of(name, "attach/worker/FuseChannel", right, wrong)
        .assertFoundBy(
            "attach.worker.FuseChannelTest#aKillDuringAPageFaultFailsNoRequest", symptom);
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void writtenDataReachesTheDeviceAndIsReadBack(boolean pipes) throws IOException {
    unmount();
    mount(true, pipes);
    writeAndReadBack(1);
  }

  private void writeAndReadBack(int seed) throws IOException {
    byte[] content = new byte[BYTES];
    new Random(seed).nextBytes(content);
    Path source = Files.write(directory.resolve("source"), content);

    copy(source, file, "conv=notrunc,fsync");
    assertThat(nodes.durable()).isEqualTo(content);

    Path copy = directory.resolve("copy");
    copy(file, copy);
    assertThat(copy).hasBinaryContent(content);
  }

  @Test
  void aPartlyCopiedWriteNeverReachesTheDevice() throws IOException {
    unmount();
    mount(true, false);
    byte[] content = new byte[BYTES];
    new Random(1).nextBytes(content);
    Path source = Files.write(directory.resolve("source"), content);
    copy(source, file, "conv=notrunc,fsync");

    // The real channel can win the race for a write, which then stores the same data again.
    copiesFail = true;
    assertThatThrownBy(
            () -> {
              for (int attempt = 0; attempt < 100; attempt++) {
                copy(source, file, "conv=notrunc", "bs=4096", "skip=5", "seek=5", "count=1");
              }
            })
        .hasMessageContaining("Input/output error");
    copiesFail = false;

    run("sync", file.toString());
    assertThat(Arrays.mismatch(nodes.durable(), content)).isEqualTo(-1);
  }

  @Test
  void discardedOrZeroedRangesReadAsZeroes() throws IOException {
    byte[] content = new byte[BYTES];
    new Random(1).nextBytes(content);
    copy(Files.write(directory.resolve("source"), content), file, "conv=notrunc,fsync");

    String offset = Integer.toString(1 << 20);
    run("fallocate", "--punch-hole", "-o", "0", "-l", "512", file.toString());
    run("fallocate", "--zero-range", "-n", "-o", offset, "-l", "512", file.toString());

    Arrays.fill(content, 0, 512, (byte) 0);
    Arrays.fill(content, 1 << 20, (1 << 20) + 512, (byte) 0);
    assertThat(nodes.durable()).isEqualTo(content);
  }

  @Test
  void aRequestToReserveStorageIsRefusedAndErasesNothing() throws IOException {
    byte[] content = new byte[BYTES];
    new Random(1).nextBytes(content);
    copy(Files.write(directory.resolve("source"), content), file, "conv=notrunc,fsync");

    assertThatThrownBy(() -> run("fallocate", "-l", "512", file.toString()))
        .hasMessageContaining("supported");
    assertThatThrownBy(() -> run("fallocate", "-n", "-l", "512", file.toString()))
        .hasMessageContaining("supported");
    assertThat(nodes.durable()).isEqualTo(content);

    run("fallocate", "--punch-hole", "-l", "512", file.toString());
    assertThat(nodes.durable()).startsWith(new byte[512]);
  }

  /** Otherwise, fstrim would write zeros to all free space. */
  @Test
  void nothingIsDiscardedIfTheDisksCannotDeallocate() throws IOException {
    unmount();
    mount(false, true);
    assertThatThrownBy(() -> run("fallocate", "--punch-hole", "-l", "512", file.toString()))
        .hasMessageContaining("unsupported");
  }

  @Test
  void aDeviceErrorReachesTheReader() {
    nodes.refuseBelow(1);
    assertThatThrownBy(() -> copy(file, Path.of("/dev/null")))
        .hasMessageContaining("Input/output error");
  }

  @Test
  void theFileHasTheSizeOfTheDevice() throws IOException {
    assertThat(run("stat", "-c", "%s", file.toString())).isEqualTo("" + BYTES);

    nodes.resize(2 * BYTES);
    worker.resized(2 * BYTES);

    assertThat(run("stat", "-c", "%s", file.toString())).isEqualTo("" + 2 * BYTES);
  }

  /** A loop device cannot read beyond the cached size, and a stat does not reliably refresh it. */
  @Tag("slow")
  @Test
  void theKernelsCachedSizeGrowsWithoutAStat() throws IOException {
    assertThat(run("stat", "-c", "%s", file.toString())).isEqualTo("" + BYTES);

    nodes.resize(2 * BYTES);
    worker.resized(2 * BYTES);
    worker.announceSize();

    assertThat(run("stat", "--cached=always", "-c", "%s", file.toString()))
        .isEqualTo("" + 2 * BYTES);
    assertThat(nodes.durable()).containsOnly(0);
  }
}
