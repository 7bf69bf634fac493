package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;

import io.mirrorctl.core.block.AsyncIoDevice;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.io.TempDir;

/**
 * A test base class that provides a fake server on a disk that may lose unflushed data, and a
 * device that is connected to that server.
 */
abstract class FakeServerSetup {
  static final int BLOCK = 512;
  static final long SIZE = 8 << 20;

  @TempDir Path dir;
  FakeServer server;
  NbdDevice device;

  /**
   * Whether blocks are read and written with asynchronous transfers, for which no thread waits in
   * the device.
   */
  boolean byTransfers;

  /** The executor for calls that have to block while the test continues. */
  ExecutorService background;

  @BeforeEach
  void startTheServer() throws IOException {
    server = new FakeServer(dir, new SimDisk("disk", SIZE));
    background = Executors.newVirtualThreadPerTaskExecutor();
  }

  @AfterEach
  void endAll() throws IOException {
    if (device != null) {
      device.close();
    }
    server.close();
    background.close();
  }

  void connect() throws IOException {
    connect(NbdClientConfig.DEFAULT);
  }

  void connect(NbdClientConfig config) throws IOException {
    device = NbdDevice.connect(server.uri(), config, StallTolerantClock.env());
  }

  SimDisk disk() {
    return (SimDisk) server.disk;
  }

  private BlockDevice ioDevice() {
    return byTransfers ? new AsyncIoDevice(device) : device;
  }

  void write(long block, int value) throws IOException {
    ioDevice().write(block * BLOCK, filled(value), WriteOption.NONE);
  }

  void writeDurably(long block, int value) throws IOException {
    ioDevice().write(block * BLOCK, filled(value), WriteOption.ONLY_DURABLE);
  }

  /** Returns the value with which a block is filled. */
  int read(long block) throws IOException {
    ByteBuffer into = ByteBuffer.allocate(BLOCK);
    ioDevice().read(block * BLOCK, into);
    for (byte b : into.array()) {
      if (b != into.get(0)) {
        throw new AssertionError("block " + block + " is torn");
      }
    }
    return into.get(0);
  }

  static ByteBuffer filled(int value) {
    byte[] bytes = new byte[BLOCK];
    Arrays.fill(bytes, (byte) value);
    return ByteBuffer.wrap(bytes);
  }

  static void assertFails(IoFailure failure, ThrowingCallable request) {
    assertThatExceptionOfType(DeviceException.class)
        .isThrownBy(request)
        .matches(e -> e.failure() == failure, "is " + failure);
  }

  <T> Future<T> start(Callable<T> call) {
    return background.submit(call);
  }

  Future<Void> startWriting(long block, int value) {
    return start(() -> {
      write(block, value);
      return null;
    });
  }

  /**
   * Asserts that the request fails with the given kind of failure, and with a reason that contains
   * the given words.
   */
  static void assertFutureFails(Future<?> future, IoFailure kind, String words) {
    assertThatExceptionOfType(ExecutionException.class)
        .isThrownBy(future::get)
        .satisfies(e ->
            assertThat(e.getCause())
                .isInstanceOf(DeviceException.class)
                .hasMessageContaining(words)
                .extracting(c -> ((DeviceException) c).failure())
                .isEqualTo(kind));
  }

  void awaitConnection(NbdStatus.Connection connection) {
    Awaitility.await().until(() -> device.status().connection() == connection);
  }
}
