package io.mirrorctl.nbd.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.fuzz.Mutation;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.client.RecordedServer.RecordingBuilder;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Random;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ClientHandshakeTest {
  private static final long SIZE = 1 << 30;
  private static final int FLAGS = FakeServer.ALL_FLAGS;

  @TempDir Path dir;
  private RecordedServer server;

  @BeforeEach
  void start() throws IOException {
    server = new RecordedServer(dir);
  }

  @AfterEach
  void stop() throws IOException {
    server.close();
  }

  private NegotiatedExport negotiate(byte[] recording) throws IOException {
    return negotiate(recording, server.uri());
  }

  private NegotiatedExport negotiate(byte[] recording, NbdUri uri) throws IOException {
    server.setRecording(recording);
    Deadline deadline = Deadline.in(Duration.ofSeconds(20), StallTolerantClock.env().ticker());
    ClientSocket socket = ClientSocket.connect(uri.address(), deadline);
    try {
      return new ClientHandshake(socket, uri, NbdClientTls.DEFAULT, deadline)
          .negotiate(new DiskClientIdentity.Unknown(), new SessionId(new UUID(1, 2), 3), Map.of());
    } finally {
      socket.abort();
    }
  }

  private void assertRefused(IoFailure failure, String words, byte[] recording) {
    assertThatExceptionOfType(DeviceException.class)
        .isThrownBy(() -> negotiate(recording))
        .withMessageContaining(words)
        .satisfies(e -> assertThat(e.failure()).isEqualTo(failure));
  }

  private void assertViolation(byte[] recording) {
    assertThatExceptionOfType(ProtocolViolation.class).isThrownBy(() -> negotiate(recording));
  }

  // ---- Server messages

  private static RecordingBuilder fixed() throws IOException {
    return new RecordingBuilder()
        .greeting(NbdProtocolConstants.FLAG_FIXED_NEWSTYLE | NbdProtocolConstants.FLAG_NO_ZEROES);
  }

  private static RecordingBuilder withoutChunks() throws IOException {
    return fixed()
        .reply(NbdProtocolConstants.OPT_STRUCTURED_REPLY, NbdProtocolConstants.REP_ERR_UNSUP);
  }

  private static RecordingBuilder withContext() throws IOException {
    return fixed()
        .reply(NbdProtocolConstants.OPT_STRUCTURED_REPLY, NbdProtocolConstants.REP_ACK)
        .reply(
            NbdProtocolConstants.OPT_SET_META_CONTEXT,
            NbdProtocolConstants.REP_META_CONTEXT,
            context(9, "base:allocation"))
        .reply(NbdProtocolConstants.OPT_SET_META_CONTEXT, NbdProtocolConstants.REP_ACK);
  }

  private static byte[] context(int id, String name) {
    byte[] bytes = name.getBytes(UTF_8);
    return ByteBuffer.allocate(4 + bytes.length).putInt(id).put(bytes).array();
  }

  private static byte[] export(long size, int flags) {
    return ByteBuffer.allocate(12)
        .putShort((short) NbdProtocolConstants.INFO_EXPORT)
        .putLong(size)
        .putShort((short) flags)
        .array();
  }

  private static byte[] sizes(int minimum, int preferred, int maximum) {
    return ByteBuffer.allocate(14)
        .putShort((short) NbdProtocolConstants.INFO_BLOCK_SIZE)
        .putInt(minimum)
        .putInt(preferred)
        .putInt(maximum)
        .array();
  }

  private static byte[] complete() throws IOException {
    return withContext()
        .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_INFO, export(SIZE, FLAGS))
        .reply(
            NbdProtocolConstants.OPT_GO,
            NbdProtocolConstants.REP_INFO,
            sizes(4096, 65_536, 8 << 20))
        .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ACK)
        .bytes();
  }

  @Test
  void allFeaturesOfAModernServerAreUsed() throws Exception {
    assertThat(negotiate(complete()))
        .isEqualTo(
            new NegotiatedExport(
                SIZE,
                FLAGS,
                new BlockSizes(4096, 65_536, 8 << 20),
                true,
                OptionalInt.of(9),
                "",
                Optional.empty(),
                false));
  }

  @Test
  void theClientFallsBackToOptExportNameWithoutOptGo() throws Exception {
    byte[] recording =
        new RecordingBuilder()
            .greeting(NbdProtocolConstants.FLAG_FIXED_NEWSTYLE)
            .reply(NbdProtocolConstants.OPT_STRUCTURED_REPLY, NbdProtocolConstants.REP_ERR_UNSUP)
            .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ERR_UNSUP)
            .putLong(SIZE)
            .putShort(NbdProtocolConstants.FLAG_HAS_FLAGS | NbdProtocolConstants.FLAG_SEND_FLUSH)
            .bytes();
    byte[] padded = java.util.Arrays.copyOf(recording, recording.length + 124);
    assertThat(negotiate(padded))
        .isEqualTo(
            new NegotiatedExport(
                SIZE,
                NbdProtocolConstants.FLAG_HAS_FLAGS | NbdProtocolConstants.FLAG_SEND_FLUSH,
                NegotiatedExport.DEFAULT_SIZES,
                false,
                OptionalInt.empty(),
                "",
                Optional.empty(),
                false));
    assertThatExceptionOfType(IOException.class).isThrownBy(() -> negotiate(recording));
  }

  @Test
  void aServerThatHangsUpAtTheExportNameHasNoSuchExport() throws Exception {
    assertRefused(
        IoFailure.GONE,
        "the export may not exist",
        withoutChunks()
            .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ERR_UNSUP)
            .bytes());
  }

  @Test
  void theHandshakeContinuesWithoutARefusedContext() throws Exception {
    byte[] recording =
        fixed()
            .reply(NbdProtocolConstants.OPT_STRUCTURED_REPLY, NbdProtocolConstants.REP_ACK)
            .reply(NbdProtocolConstants.OPT_SET_META_CONTEXT, NbdProtocolConstants.REP_ERR_UNSUP)
            .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_INFO, export(SIZE, FLAGS))
            .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ACK)
            .bytes();
    assertThat(negotiate(recording).allocationContext()).isEmpty();
  }

  @Test
  void aRefusalDoesNotSayTheSameTwice() throws IOException {
    byte[] recording =
        withoutChunks()
            .reply(
                NbdProtocolConstants.OPT_GO,
                NbdProtocolConstants.REP_ERR_UNKNOWN,
                "no export \"disk\"".getBytes(UTF_8))
            .bytes();
    assertThatThrownBy(() -> negotiate(recording))
        .hasMessageEndingWith("the server has no export \"disk\"");
  }

  @Test
  void aMissingAnswerIsDescribedWithoutTheNumberOfItsOption() {
    assertThatThrownBy(() -> negotiate(withoutChunks().bytes()))
        .hasMessageContaining("answer to the request for an export");
  }

  @Test
  void refusalsIncludeTheServersMessage() throws Exception {
    byte[] text = "no \u0007such\nthing".getBytes(UTF_8);
    assertRefused(
        IoFailure.GONE,
        "the server has no export \"disk\"; it says \"no  such thing\"",
        withoutChunks()
            .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ERR_UNKNOWN, text)
            .bytes());
    assertRefused(
        IoFailure.READ_ONLY,
        "denies access to",
        withoutChunks()
            .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ERR_POLICY)
            .bytes());
    assertRefused(
        IoFailure.GONE,
        "shutting down",
        withoutChunks()
            .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ERR_SHUTDOWN)
            .bytes());
    assertRefused(
        IoFailure.OTHER,
        "with error 8",
        withoutChunks()
            .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ERR_BLOCK_SIZE_REQD)
            .bytes());
    assertRefused(
        IoFailure.NOT_SUPPORTED,
        "nbds://",
        fixed()
            .reply(NbdProtocolConstants.OPT_STRUCTURED_REPLY, NbdProtocolConstants.REP_ERR_TLS_REQD)
            .bytes());
  }

  @Test
  void olderProtocolsAreRefusedByName() throws Exception {
    assertRefused(
        IoFailure.NOT_SUPPORTED,
        "oldstyle",
        new RecordingBuilder()
            .putLong(NbdProtocolConstants.INIT_MAGIC)
            .putLong(NbdProtocolConstants.OLDSTYLE_MAGIC)
            .bytes());
    assertRefused(
        IoFailure.NOT_SUPPORTED,
        "too old",
        new RecordingBuilder().greeting(NbdProtocolConstants.FLAG_NO_ZEROES).bytes());
    assertViolation("SSH-2.0-OpenSSH_9.2p1 and more".getBytes(UTF_8));
    assertViolation(
        new RecordingBuilder().putLong(NbdProtocolConstants.INIT_MAGIC).putLong(42).bytes());
  }

  @Test
  void tlsIsNeverSkippedAndNoDataIsInjectedBeforeIt() throws Exception {
    NbdUri uri = NbdUri.parse(server.uri().toString().replace("nbd+unix", "nbds+unix"));
    assertThatExceptionOfType(DeviceException.class)
        .isThrownBy(() ->
            negotiate(
                fixed()
                    .reply(NbdProtocolConstants.OPT_STARTTLS, NbdProtocolConstants.REP_ERR_POLICY)
                    .bytes(),
                uri))
        .withMessageContaining("does not support TLS");
    byte[] slipped =
        fixed()
            .reply(NbdProtocolConstants.OPT_STARTTLS, NbdProtocolConstants.REP_ACK)
            .reply(NbdProtocolConstants.OPT_STRUCTURED_REPLY, NbdProtocolConstants.REP_ERR_UNSUP)
            .bytes();
    assertThatExceptionOfType(ProtocolViolation.class)
        .isThrownBy(() -> negotiate(slipped, uri))
        .withMessageContaining("plain bytes");
  }

  @Test
  void malformedRepliesAreRejected() throws Exception {
    assertViolation(
        fixed().reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ACK).bytes());
    assertViolation(
        fixed()
            .reply(NbdProtocolConstants.OPT_STRUCTURED_REPLY, NbdProtocolConstants.REP_SERVER)
            .bytes());
    assertViolation(
        withoutChunks().reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ACK).bytes());
    assertViolation(
        withoutChunks().reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_INFO).bytes());
    assertViolation(
        withoutChunks()
            .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_INFO, new byte[11])
            .bytes());
    assertViolation(
        withoutChunks()
            .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_INFO, new byte[4225])
            .bytes());
    assertViolation(
        fixed()
            .reply(NbdProtocolConstants.OPT_STRUCTURED_REPLY, NbdProtocolConstants.REP_ACK)
            .reply(
                NbdProtocolConstants.OPT_SET_META_CONTEXT,
                NbdProtocolConstants.REP_META_CONTEXT,
                context(1, "qemu:dirty"))
            .bytes());
    byte[] early = complete();
    assertViolation(java.util.Arrays.copyOf(early, early.length + 1));
    ByteBuffer hugeLength = ByteBuffer.allocate(18 + 20);
    hugeLength.put(fixed().bytes()).putLong(NbdProtocolConstants.OPTION_REPLY_MAGIC);
    hugeLength
        .putInt(NbdProtocolConstants.OPT_STRUCTURED_REPLY)
        .putInt(NbdProtocolConstants.REP_ACK)
        .putInt(-1);
    assertViolation(hugeLength.array());
  }

  @Test
  void theNumberOfRepliesIsLimited() throws Exception {
    RecordingBuilder words = withoutChunks();
    for (int i = 0; i < 1000; i++) {
      words.reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_INFO, export(SIZE, FLAGS));
    }
    assertThatExceptionOfType(ProtocolViolation.class)
        .isThrownBy(() -> negotiate(words.bytes()))
        .withMessageContaining("more than");
  }

  @Test
  void invalidBlockSizesAreRefused() throws Exception {
    int[][] impossible = {
      {0, 4096, 1 << 20},
      {3, 4096, 1 << 20},
      {-1, 4096, 1 << 20},
      {Integer.MIN_VALUE, 4096, 1 << 20},
      {131_072, 131_072, 1 << 20},
      {512, 0, 1 << 20},
      {512, 4097, 1 << 20},
      {4096, 512, 1 << 20},
      {512, 4096, 0},
      {512, 4096, 2048},
      {1, 1, 511}
    };
    for (int[] numbers : impossible) {
      assertViolation(
          withoutChunks()
              .reply(
                  NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_INFO, export(SIZE, FLAGS))
              .reply(
                  NbdProtocolConstants.OPT_GO,
                  NbdProtocolConstants.REP_INFO,
                  sizes(numbers[0], numbers[1], numbers[2]))
              .reply(NbdProtocolConstants.OPT_GO, NbdProtocolConstants.REP_ACK)
              .bytes());
    }
  }

  @Test
  void blockSizesAreNormalized() throws Exception {
    assertThat(NegotiatedExport.sizesFor(1, 4096, -1))
        .isEqualTo(new BlockSizes(512, 4096, 32 << 20));
    assertThat(NegotiatedExport.sizesFor(4096, 4096, 1 << 20))
        .isEqualTo(new BlockSizes(4096, 4096, 1 << 20));
    assertThat(NegotiatedExport.sizesFor(1, 1, 1025)).isEqualTo(new BlockSizes(512, 512, 1024));
    assertThat(NegotiatedExport.sizesFor(512, 1 << 30, -1))
        .isEqualTo(new BlockSizes(512, 32 << 20, 32 << 20));
  }

  @Test
  void aServerThatStallsBeforeOrDuringTheHandshakeTimesOut() throws Exception {
    server.keepConnectionsOpen();
    for (byte[] start : new byte[][] {{}, fixed().bytes(), withContext().bytes()}) {
      server.setRecording(start);
      NbdClientConfig config =
          NbdClientConfig.DEFAULT.withTimeouts(Duration.ofMillis(50), Duration.ofSeconds(1));
      assertThatExceptionOfType(DeviceException.class)
          .isThrownBy(() -> NbdDevice.connect(server.uri(), config, StallTolerantClock.env()))
          .withMessageContaining("no answer in time")
          .satisfies(e -> assertThat(e.failure()).isEqualTo(IoFailure.TIMEOUT));
    }
  }

  @Tag("slow")
  @Test
  void everyDamagedNegotiationEndsInAnExportOrAnException() throws Exception {
    damaged(0, 2_000);
  }

  @Test
  @Tag("nightly")
  void aHundredThousandDamagedNegotiationsEndInAnExportOrAnException() throws Exception {
    damaged(1_000_000, 100_000);
  }

  private void damaged(long firstSeed, int count) throws IOException {
    byte[] valid = complete();
    int agreed = 0;
    for (long seed = firstSeed; seed < firstSeed + count; seed++) {
      try {
        NegotiatedExport export = negotiate(Mutation.of(valid, new Random(seed)));
        assertThat(export.blockSizes().minimum()).isBetween(512, 65_536);
        agreed++;
      } catch (IOException e) {
        assertThat(e).as("seed %s", seed).hasMessageMatching("(?s).+");
      } catch (RuntimeException e) {
        throw new AssertionError("seed " + seed, e);
      }
    }
    assertThat(agreed).isBetween(1, count - 1);
  }
}
