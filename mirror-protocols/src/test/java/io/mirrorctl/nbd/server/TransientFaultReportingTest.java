package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Tests which failures make an attached host wait. The host sees those as {@code GONE}, and an
 * error for its program as {@code MEDIUM}.
 */
@Timeout(TestTimeout.SECONDS)
class TransientFaultReportingTest {
  private static final ExclusiveClientAttachLock.Client HOST =
      new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
  private static final NbdClientConfig CONFIG =
      NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);

  private final TestServer server = TestServer.start();

  @AfterEach
  void stop() {
    server.close();
  }

  private NbdDevice attach() throws IOException {
    return NbdDevice.attach(
        NbdUri.parse(server.uri("vol")), CONFIG, HOST, false, StallTolerantClock.env());
  }

  private static void write(NbdDevice device) throws IOException {
    device.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);
  }

  private static DeviceException error(IoFailure kind, Throwable cause) {
    return new DeviceException(kind, "planted", cause);
  }

  private static DeviceException error(IoFailure kind) {
    return new DeviceException(kind, "planted");
  }

  static Stream<Arguments> failures() {
    Stream<IOException> outages =
        Stream.of(
            error(IoFailure.BUSY),
            error(IoFailure.VOLATILE_LOSS),
            error(IoFailure.VOLATILE_LOSS, error(IoFailure.GONE, error(IoFailure.MEDIUM))),
            error(IoFailure.OTHER, error(IoFailure.TIMEOUT)),
            error(IoFailure.OTHER, new IOException("the token was not granted")),
            error(IoFailure.OTHER, new RejectedExecutionException()),
            new IOException("this node has left the array"));
    Stream<IOException> errors =
        Stream.of(
            error(IoFailure.MEDIUM),
            error(IoFailure.OTHER),
            error(IoFailure.VOLATILE_LOSS, error(IoFailure.MEDIUM)),
            error(IoFailure.VOLATILE_LOSS, error(IoFailure.NO_SPACE)),
            new IOException("internal error", new IllegalStateException()));
    return Stream.concat(
        outages.map(failure -> Arguments.of(failure, IoFailure.GONE)),
        errors.map(failure -> Arguments.of(failure, IoFailure.MEDIUM)));
  }

  @ParameterizedTest
  @MethodSource("failures")
  void onlyAnAttachedHostWaitsAndOnlyForAnOutage(IOException failure, IoFailure expected)
      throws IOException {
    var disk = new SimDisk("disk", 1 << 20);
    disk.setHook(_ -> {
      throw failure;
    });
    server.exports.add("vol", disk, "");

    try (NbdDevice other =
        NbdDevice.connect(NbdUri.parse(server.uri("vol")), CONFIG, StallTolerantClock.env())) {
      assertThat(catchThrowableOfType(DeviceException.class, () -> write(other)).failure())
          .isEqualTo(IoFailure.MEDIUM);
    }
    try (NbdDevice host = attach()) {
      assertThat(catchThrowableOfType(DeviceException.class, () -> write(host)).failure())
          .isEqualTo(expected);
    }
  }

  /** Returns the result of a flush during which the only copy of an array has the given fault. */
  private IoFailure failureOfFlush(SimFault fault) throws Exception {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    try (var mirror = ArrayRig.assemble(disks)) {
      mirror.array().members().fail(disks.getLast().name());
      server.exports.add("vol", mirror.device(), "");
      try (var host =
          NonBlockingNbdConnection.reattach(
              NbdUri.parse(server.uri("vol")), CONFIG, HOST, StallTolerantClock.env())) {
        host.write(0, ByteBuffer.allocate(4096), error -> assertThat(error).isNull());
        host.drain(TestTimeout.AFTER);
        disks.getFirst().inject(fault);
        var reply = new AtomicReference<DeviceException>();
        host.flush(reply::set);
        DeviceException lost =
            catchThrowableOfType(DeviceException.class, () -> host.drain(TestTimeout.AFTER));
        return (lost != null ? lost : reply.get()).failure();
      } finally {
        disks.getFirst().heal();
        boolean _ = server.exports.remove("vol");
      }
    }
  }

  @Test
  void aRestartOfTheLastCopyMakesAFlushWait() throws Exception {
    assertThat(failureOfFlush(SimFault.flushes(IoFailure.VOLATILE_LOSS).once()))
        .isEqualTo(IoFailure.GONE);
  }

  @Test
  void aLastCopyThatCannotFlushFailsTheFlush() throws Exception {
    assertThat(failureOfFlush(SimFault.flushes(IoFailure.MEDIUM))).isEqualTo(IoFailure.MEDIUM);
  }

  @PlantsBugs
  @Test
  void plantedBugsAreFound() throws Exception {
    String test = "nbd.server.TransientFaultReportingTest#";
    String rule = "cause == null || isTransient(cause)";
    PlantedBug.of(
            "outage-error: lost writes fail an attached host's flush",
            "nbd/server/RequestError",
            rule,
            "false")
        .assertFoundBy(test + "aRestartOfTheLastCopyMakesAFlushWait", "but was: MEDIUM");
    PlantedBug.of(
            "outage-always: a disk's flush error counts as an outage",
            "nbd/server/RequestError",
            rule,
            "true")
        .assertFoundBy(test + "aLastCopyThatCannotFlushFailsTheFlush", "but was: GONE");
  }
}
