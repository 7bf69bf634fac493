package io.mirrorctl.iscsi;

import static org.assertj.core.api.Assertions.assertThat;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.iscsi.RawInitiator.OutgoingPdu;
import io.mirrorctl.tiers.Shard;
import java.io.IOException;
import java.util.concurrent.TimeUnit;
import java.util.random.RandomGenerator;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.slf4j.LoggerFactory;

/**
 * Sends messages that range from valid to garbage after a valid login. The server must not hang,
 * leak or report a bug, and must continue to serve other initiators.
 */
@Tag("slow")
@Timeout(TestTimeout.SECONDS)
class HostileInitiatorsTest {
  private static final Logger LOG = (Logger) LoggerFactory.getLogger("io.mirrorctl");
  private static final int[] OPCODES = {0x00, 0x01, 0x01, 0x01, 0x02, 0x04, 0x05, 0x05, 0x06, 0x10};
  private static final int[] OPERATIONS = {0x28, 0x2a, 0x2a, 0x00, 0x12, 0xa0, 0x41, 0x7f};

  private static final ListAppender<ILoggingEvent> errors = new ListAppender<>();

  @BeforeAll
  static void logErrorsOnly() {
    LOG.setLevel(Level.ERROR);
    LOG.addAppender(errors);
    errors.start();
  }

  @AfterAll
  static void logAsBefore() {
    LOG.detachAppender(errors);
    LOG.setLevel(null);
  }

  @Test
  void theServerSurvivesManyMalformedStreams() throws Exception {
    run(0, Seeds.count(3_000));
  }

  @Test
  @Tag("nightly")
  @Timeout(value = 3, unit = TimeUnit.HOURS)
  void theServerSurvivesAMillionMalformedStreams() throws Exception {
    Shard shard = Shard.current();
    run((int) shard.start(0, 1_000_000), (int) shard.end(0, 1_000_000));
  }

  private static void run(int firstSeed, int endSeed) throws Exception {
    var disk = new SimDisk("disk", 1 << 20);
    try (TestPortal portal =
        TestPortal.of(disk, config -> config.withLimits(8, 8, 4 << 20), Env.system())) {
      for (int seed = firstSeed; seed < endSeed; seed++) {
        try {
          sendRandomStream(portal, Env.seeded(Seeds.first() + seed), seed);
        } catch (IOException | AssertionError e) {
          throw new AssertionError("seed " + seed, e);
        }
      }
      try (RawInitiator good = RawInitiator.login(portal.address(), 1)) {
        assertThat(good.exchange(good.read(0, 1)).bytes()).hasSize(512);
      }
    }
  }

  private static void sendRandomStream(TestPortal portal, RandomGenerator random, int seed)
      throws IOException {
    String digests = seed % 4 == 0 ? "DataDigest=CRC32C" : "DataDigest=None";
    String initialR2t = seed % 3 == 0 ? "InitialR2T=Yes" : "InitialR2T=No";
    try (RawInitiator initiator = RawInitiator.login(portal.address(), 1, digests, initialR2t)) {
      try {
        int messages = 1 + random.nextInt(12);
        for (int i = 0; i < messages; i++) {
          initiator.send(message(initiator, random));
        }
        initiator.shutdownOutput();
      } catch (IOException e) {
        // The server may close the connection before everything is sent.
      }
      initiator.awaitClosed();
    }
    while (portal.server.connections() > 0) {
      Thread.onSpinWait();
    }
    assertThat(portal.server.bytesInFlight()).isZero();
    assertThat(errors.list).isEmpty();
  }

  /** Returns a message that is mostly valid, so that it passes the early checks. */
  private static OutgoingPdu message(RawInitiator initiator, RandomGenerator random) {
    int opcode = OPCODES[random.nextInt(OPCODES.length)];
    int blocks = random.nextInt(4) == 0 ? random.nextInt(600) : random.nextInt(8);
    OutgoingPdu message =
        opcode != 0x01
            ? new OutgoingPdu(opcode | random.nextInt(2) << 6).u32(16, random.nextInt(1, 12))
            : initiator
                .command(
                    "%02x 00 %08x 00 %04x 00"
                        .formatted(
                            OPERATIONS[random.nextInt(OPERATIONS.length)],
                            random.nextInt(2000),
                            blocks))
                .u8(1, random.nextInt(8) << 5)
                .u32(20, random.nextInt(4) == 0 ? random.nextInt() : blocks * 512);
    if (random.nextInt(3) == 0) {
      message.data(new byte[random.nextInt(3) == 0 ? random.nextInt(70_000) : blocks * 512]);
    }
    while (random.nextInt(3) == 0) {
      int at = random.nextInt(8, 48);
      message.u8(at, random.nextInt(4) == 0 ? 0xff : random.nextInt(256));
    }
    if (random.nextInt(20) == 0) {
      message.u8(random.nextInt(8), random.nextInt(256)); // This includes the length fields.
    }
    return random.nextInt(20) == 0 ? message.withWrongDataDigest() : message;
  }
}
