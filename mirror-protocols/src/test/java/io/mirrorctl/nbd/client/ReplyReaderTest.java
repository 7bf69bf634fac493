package io.mirrorctl.nbd.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.fail;

import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.fuzz.Mutation;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.net.ProtocolViolation;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Random;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

class ReplyReaderTest {
  private static final int CONTEXT = 5;
  private static final int GUARD = 16;

  /** The pending requests, and the answered requests in the order of their replies. */
  private static final class RequestTable implements ReplyReader.Requests {
    private final Map<Long, NbdRequest> waiting = new HashMap<>();
    private final Map<Long, ByteBuffer> buffers = new HashMap<>();
    private final Map<Long, ReplyModel.Request> modelRequests = new HashMap<>();
    private final List<Long> answered = new ArrayList<>();
    private final Map<Long, NbdRequest> ended = new HashMap<>();

    void read(long cookie, long offset, int length, boolean direct) {
      ByteBuffer guarded =
          direct
              ? ByteBuffer.allocateDirect(length + 2 * GUARD)
              : ByteBuffer.allocate(length + 2 * GUARD);
      for (int i = 0; i < guarded.capacity(); i++) {
        guarded.put(i, (byte) 0x5a);
      }
      ByteBuffer inner = guarded.slice(GUARD, length);
      add(cookie, NbdRequest.read(offset, inner));
      buffers.put(cookie, guarded);
    }

    void add(long cookie, NbdRequest request) {
      waiting.put(cookie, request);
      modelRequests.put(
          cookie, new ReplyModel.Request(request.command, request.offset, request.length));
    }

    @Override
    public NbdRequest findPending(long cookie) throws ProtocolViolation {
      if (!waiting.containsKey(cookie)) {
        throw new ProtocolViolation("a reply to nothing");
      }
      return waiting.get(cookie);
    }

    @Override
    public void onReply(long cookie, NbdRequest request) {
      assertThat(waiting.remove(cookie)).isSameAs(request);
      ended.put(cookie, request);
      answered.add(cookie);
    }

    byte[] dataOf(long cookie) {
      ByteBuffer guarded = buffers.get(cookie);
      byte[] data = new byte[guarded.capacity() - 2 * GUARD];
      guarded.get(GUARD, data);
      return data;
    }
  }

  private static NegotiatedExport export(boolean chunks) {
    return new NegotiatedExport(
        1L << 40,
        FakeServer.ALL_FLAGS,
        NegotiatedExport.DEFAULT_SIZES,
        chunks,
        chunks ? OptionalInt.of(CONTEXT) : OptionalInt.empty(),
        "",
        Optional.empty(),
        false);
  }

  /** Feeds a stream to the reader in pieces, as a connection does. */
  private static void feed(ReplyReader reader, byte[] stream, Random random) throws IOException {
    ByteBuffer received = ByteBuffer.allocateDirect(8192);
    for (int at = 0; at < stream.length; ) {
      ByteBuffer direct = reader.directSink();
      ByteBuffer into = direct == null ? received : direct;
      int n = Math.min(into.remaining(), stream.length - at);
      n = random.nextInt(4) == 0 ? Math.min(n, 1 + random.nextInt(40)) : n;
      into.put(stream, at, n);
      at += n;
      if (direct == null) {
        received.flip();
        reader.consume(received);
        received.compact();
      } else {
        reader.onDirectRead();
      }
    }
  }

  // ---- manually built chunks

  private static byte[] simple(long cookie, int error, byte[] data) {
    return ByteBuffer.allocate(16 + data.length)
        .putInt(NbdProtocolConstants.SIMPLE_REPLY_MAGIC)
        .putInt(error)
        .putLong(cookie)
        .put(data)
        .array();
  }

  private static byte[] chunk(long cookie, boolean last, int type, byte[] payload) {
    return chunk(cookie, last, type, payload, payload.length);
  }

  private static byte[] chunk(
      long cookie, boolean last, int type, byte[] payload, int statedLength) {
    return ByteBuffer.allocate(20 + payload.length)
        .putInt(NbdProtocolConstants.STRUCTURED_REPLY_MAGIC)
        .putShort((short) (last ? 1 : 0))
        .putShort((short) type)
        .putLong(cookie)
        .putInt(statedLength)
        .put(payload)
        .array();
  }

  private static byte[] data(long cookie, boolean last, long offset, byte[] bytes) {
    return chunk(
        cookie,
        last,
        NbdProtocolConstants.REPLY_TYPE_OFFSET_DATA,
        ByteBuffer.allocate(8 + bytes.length).putLong(offset).put(bytes).array());
  }

  private static byte[] hole(long cookie, boolean last, long offset, int size) {
    return chunk(
        cookie,
        last,
        NbdProtocolConstants.REPLY_TYPE_OFFSET_HOLE,
        ByteBuffer.allocate(12).putLong(offset).putInt(size).array());
  }

  private static byte[] done(long cookie) {
    return chunk(cookie, true, NbdProtocolConstants.REPLY_TYPE_NONE, new byte[0]);
  }

  private static byte[] error(long cookie, int error, int textLength, String text) {
    byte[] bytes = text.getBytes(UTF_8);
    return chunk(
        cookie,
        true,
        NbdProtocolConstants.REPLY_TYPE_ERROR,
        ByteBuffer.allocate(6 + bytes.length)
            .putInt(error)
            .putShort((short) textLength)
            .put(bytes)
            .array());
  }

  private static byte[] extents(long cookie, boolean last, int context, int... lengthsAndStates) {
    ByteBuffer payload = ByteBuffer.allocate(4 + 4 * lengthsAndStates.length).putInt(context);
    for (int word : lengthsAndStates) {
      payload.putInt(word);
    }
    return chunk(cookie, last, NbdProtocolConstants.REPLY_TYPE_BLOCK_STATUS, payload.array());
  }

  private static byte[] join(byte[]... parts) {
    var joined = new ByteArrayOutputStream();
    for (byte[] part : parts) {
      joined.writeBytes(part);
    }
    return joined.toByteArray();
  }

  private static byte[] bytes(int length, int value) {
    byte[] bytes = new byte[length];
    Arrays.fill(bytes, (byte) value);
    return bytes;
  }

  /**
   * Returns three requests: a read of 1024 bytes at offset 4096 (cookie 1), a block status request
   * for the same range (cookie 2), and a flush (cookie 3).
   */
  private static RequestTable threeRequests() {
    var requests = new RequestTable();
    requests.read(1, 4096, 1024, true);
    requests.add(2, NbdRequest.blockStatus(4096, 1024));
    requests.add(3, NbdRequest.flush());
    return requests;
  }

  private static void accepted(RequestTable requests, byte[]... stream) throws IOException {
    feed(new ReplyReader(export(true), requests), join(stream), new Random(1));
  }

  private static void assertViolation(byte[]... stream) {
    RequestTable requests = threeRequests();
    var reader = new ReplyReader(export(true), requests);
    assertThatExceptionOfType(ProtocolViolation.class)
        .isThrownBy(() -> feed(reader, join(stream), new Random(1)));
    assertThat(requests.answered).isEmpty();
  }

  @Test
  void aReadIsReassembledFromChunksInAnyOrder() throws Exception {
    RequestTable requests = threeRequests();
    accepted(
        requests,
        data(1, false, 4096 + 512, bytes(256, 2)),
        done(3),
        hole(1, false, 4096 + 768, 256),
        data(1, false, 4096, bytes(512, 1)),
        done(1));
    assertThat(requests.answered).containsExactly(3L, 1L);
    assertThat(requests.dataOf(1)).isEqualTo(join(bytes(512, 1), bytes(256, 2), bytes(256, 0)));
  }

  @Test
  void extentsAreCutAtTheEndOfTheRange() throws Exception {
    RequestTable requests = threeRequests();
    accepted(requests, extents(2, true, CONTEXT, 512, 3, 256, 0, 1 << 30, 2));
    assertThat(requests.ended.get(2L).extents())
        .containsExactly(
            new Extent(512, true, true),
            new Extent(256, false, false),
            new Extent(256, false, true));
  }

  @Test
  void anUnsolicitedOrDuplicateReplyBreaksTheConnection() {
    assertViolation(done(9));
    assertViolation(simple(9, 0, new byte[0]));
    RequestTable requests = threeRequests();
    assertThatExceptionOfType(ProtocolViolation.class)
        .isThrownBy(() -> accepted(requests, done(3), done(3)));
    assertThat(requests.answered).containsExactly(3L);
  }

  @Test
  void chunksOutsideTheRequestBreakTheConnection() {
    assertViolation(data(1, true, 4096 - 1, bytes(1024, 1)));
    assertViolation(data(1, true, 4096 + 1, bytes(1024, 1)));
    assertViolation(data(1, true, 0, bytes(512, 1)));
    assertViolation(data(1, true, -1, bytes(512, 1)));
    assertViolation(data(1, true, Long.MIN_VALUE, bytes(512, 1)));
    assertViolation(hole(1, true, 4096 + 1024, 1));
    assertViolation(hole(1, true, 4096, -1));
    assertViolation(hole(1, true, 4096, 0));
    assertViolation(hole(1, true, 4096 + 512, Integer.MAX_VALUE));
  }

  @Test
  void overlappingAndMissingChunksBreakTheConnection() {
    assertViolation(data(1, false, 4096, bytes(513, 1)), data(1, true, 4096 + 512, bytes(512, 1)));
    assertViolation(hole(1, false, 4096, 1024), data(1, true, 4096 + 100, bytes(1, 1)));
    assertViolation(data(1, true, 4096, bytes(1023, 1)));
    assertViolation(data(1, true, 4097, bytes(1023, 1)));
    assertViolation(data(1, false, 4096, bytes(512, 1)), done(1));
    assertViolation(done(1));
    assertViolation(done(2));
  }

  @Test
  void chunksOfTheWrongKindBreakTheConnection() {
    assertViolation(data(3, true, 0, bytes(1, 1)));
    assertViolation(data(2, true, 4096, bytes(8, 1)));
    assertViolation(extents(1, true, CONTEXT, 512, 0));
    assertViolation(chunk(1, true, 6, bytes(16, 0)));
    assertViolation(chunk(3, false, NbdProtocolConstants.REPLY_TYPE_NONE, new byte[0]));
    assertViolation(chunk(3, true, NbdProtocolConstants.REPLY_TYPE_NONE, bytes(4, 0)));
    assertViolation(simple(1, 0, bytes(1024, 0)));
    assertViolation(simple(1, NbdProtocolConstants.EIO, new byte[0]));
    assertViolation(simple(2, 0, new byte[0]));
    assertViolation(new byte[] {1, 2, 3, 4});
  }

  @Test
  void invalidLengthsBreakTheConnectionBeforeTheyAreUsed() {
    for (int length : new int[] {-1, Integer.MIN_VALUE, Integer.MAX_VALUE, 0, 5, 8, 1033}) {
      assertViolation(
          chunk(1, true, NbdProtocolConstants.REPLY_TYPE_OFFSET_DATA, new byte[0], length));
    }
    for (int length : new int[] {-1, Integer.MIN_VALUE, Integer.MAX_VALUE, 0, 5, 4111, 13 << 20}) {
      assertViolation(chunk(1, true, NbdProtocolConstants.REPLY_TYPE_ERROR, new byte[0], length));
    }
    for (int length : new int[] {-4, Integer.MAX_VALUE - 3, 4, 5, 13, 4 + (8 << 20) + 8}) {
      assertViolation(
          chunk(2, true, NbdProtocolConstants.REPLY_TYPE_BLOCK_STATUS, new byte[0], length));
    }
    assertViolation(chunk(1, true, NbdProtocolConstants.REPLY_TYPE_ERROR_OFFSET, new byte[0], 13));
    assertViolation(chunk(1, true, NbdProtocolConstants.REPLY_TYPE_OFFSET_HOLE, new byte[0], 11));
  }

  @Test
  void extentsThatAreEmptyTooManyOrOfAnotherContextBreakTheConnection() {
    assertViolation(extents(2, true, CONTEXT + 1, 512, 0));
    assertViolation(extents(2, true, CONTEXT, 0, 0));
    assertViolation(extents(2, true, CONTEXT, 1024, 0, 512, 0));
    assertViolation(extents(2, false, CONTEXT, 512, 0), extents(2, true, CONTEXT, 512, 0));
  }

  @Test
  void anErrorCarriesTheServersMessageAndKeepsTheConnection() throws Exception {
    RequestTable requests = threeRequests();
    accepted(
        requests,
        error(3, NbdProtocolConstants.ENOSPC, 4, "full"),
        error(1, NbdProtocolConstants.EIO, 0, ""),
        extents(2, true, CONTEXT, 1024, 0));
    assertThat(requests.answered).containsExactly(3L, 1L, 2L);
    assertThat(requests.ended.get(3L).hasServerError()).isTrue();
    assertThat(requests.ended.get(2L).hasServerError()).isFalse();
    requests.ended.get(3L).complete();
    assertThatExceptionOfType(DeviceException.class)
        .isThrownBy(() -> requests.ended.get(3L).await(_ -> false, "disk"))
        .withMessage("disk: flush: the server says ENOSPC (no space left): \"full\"")
        .satisfies(e -> assertThat(e.failure()).isEqualTo(IoFailure.NO_SPACE));
  }

  @Test
  void aZeroErrorCodeOrAnOverlongMessageBreaksTheConnection() {
    assertViolation(error(3, 0, 0, ""));
    assertViolation(error(3, NbdProtocolConstants.EIO, 5, "full"));
    assertViolation(error(3, NbdProtocolConstants.EIO, 65_535, "full"));
    assertViolation(error(3, NbdProtocolConstants.EIO, 4097, "x".repeat(4097)));
    ByteBuffer elsewhere =
        ByteBuffer.allocate(14).putInt(NbdProtocolConstants.EIO).putShort((short) 0);
    assertViolation(
        chunk(
            1,
            true,
            NbdProtocolConstants.REPLY_TYPE_ERROR_OFFSET,
            elsewhere.putLong(4096 + 1024).array()));
  }

  @Test
  void chunksAreRejectedUnlessNegotiated() {
    RequestTable requests = threeRequests();
    var reader = new ReplyReader(export(false), requests);
    assertThatExceptionOfType(ProtocolViolation.class)
        .isThrownBy(() -> feed(reader, done(3), new Random(1)));
  }

  @Test
  void aReadWithTooManyChunksBreaksTheConnection() {
    var requests = new RequestTable();
    requests.read(1, 0, 1 << 20, true);
    var stream = new ByteArrayOutputStream();
    for (int i = 0; i <= ReadReplyChunkTracker.MAX_RANGES; i++) {
      stream.writeBytes(hole(1, false, 2L * i, 1));
    }
    assertThatExceptionOfType(ProtocolViolation.class)
        .isThrownBy(() -> accepted(requests, stream.toByteArray()))
        .withMessageContaining("pieces");
  }

  // ---- comparison with the model

  /**
   * Generates random requests, and returns a stream that answers all of them. The requests are also
   * recorded in the model's representation.
   */
  private static byte[] randomStream(RequestTable requests, boolean chunks, Random random) {
    List<ArrayDeque<byte[]>> replies = new ArrayList<>();
    int count = 1 + random.nextInt(5);
    for (long cookie = 0; cookie < count; cookie++) {
      long offset = 512L * random.nextInt(1000);
      int length = 512 * (1 + random.nextInt(random.nextInt(8) == 0 ? 40 : 3));
      int kind = random.nextInt(chunks ? 4 : 3);
      switch (kind) {
        case 0 -> requests.add(cookie, NbdRequest.flush());
        case 1, 2 -> requests.read(cookie, offset, length, random.nextBoolean());
        default -> requests.add(cookie, NbdRequest.blockStatus(offset, length));
      }
      ArrayDeque<byte[]> reply = new ArrayDeque<>();
      if (random.nextInt(6) == 0) {
        reply.add(
            chunks
                ? error(cookie, NbdProtocolConstants.EIO, 3, "bad")
                : simple(cookie, NbdProtocolConstants.EIO, new byte[0]));
      } else if (!chunks) {
        byte[] data = new byte[kind == 0 ? 0 : length];
        random.nextBytes(data);
        reply.add(simple(cookie, 0, data));
      } else if (kind == 0) {
        reply.add(random.nextBoolean() ? done(cookie) : simple(cookie, 0, new byte[0]));
      } else if (kind == 3) {
        int first = 512 * (1 + random.nextInt(length / 512));
        reply.add(
            extents(cookie, true, CONTEXT, first, random.nextInt(4), length, random.nextInt(4)));
        if (first == length) {
          reply.clear();
          reply.add(extents(cookie, true, CONTEXT, first, random.nextInt(4)));
        }
      } else {
        reply.addAll(readChunks(cookie, offset, length, random));
      }
      replies.add(reply);
    }
    var stream = new ByteArrayOutputStream();
    while (!replies.isEmpty()) {
      int pick = random.nextInt(replies.size());
      stream.writeBytes(replies.get(pick).remove());
      if (replies.get(pick).isEmpty()) {
        replies.remove(pick);
      }
    }
    return stream.toByteArray();
  }

  private static List<byte[]> readChunks(long cookie, long offset, int length, Random random) {
    List<byte[]> chunks = new ArrayList<>();
    for (int at = 0; at < length; ) {
      int size = Math.min(length - at, 1 + random.nextInt(length));
      if (random.nextInt(3) == 0) {
        chunks.add(hole(cookie, false, offset + at, size));
      } else {
        byte[] data = new byte[size];
        random.nextBytes(data);
        chunks.add(data(cookie, false, offset + at, data));
      }
      at += size;
    }
    Collections.shuffle(chunks, random);
    chunks.add(done(cookie));
    return chunks;
  }

  /** Compares the reader with the model, and returns whether the stream was invalid. */
  private static boolean compareWithTheModel(long seed, boolean damaged) {
    Random random = new Random(seed);
    boolean chunks = random.nextInt(4) != 0;
    var requests = new RequestTable();
    byte[] stream = randomStream(requests, chunks, random);
    try {
      boolean broken =
          compareWithTheModel(
              damaged ? Mutation.of(stream, random) : stream, requests, chunks, random);
      assertThat(broken && !damaged).as("a good stream is nonsense").isFalse();
      return broken;
    } catch (RuntimeException | AssertionError e) {
      throw new AssertionError("seed " + seed, e);
    }
  }

  /**
   * Compares the reader with the model, for a stream that answers the requests of {@link
   * #threeRequests}.
   */
  static void compareWithTheModel(byte[] stream, boolean chunks) {
    boolean _ = compareWithTheModel(stream, threeRequests(), chunks, new Random(stream.length));
  }

  private static boolean compareWithTheModel(
      byte[] stream, RequestTable requests, boolean chunks, Random random) {
    ReplyModel.Decoded decoded = ReplyModel.of(stream, requests.modelRequests, chunks, CONTEXT);
    boolean broken = false;
    try {
      feed(new ReplyReader(export(chunks), requests), stream, random);
    } catch (IOException e) {
      broken = true;
    }
    assertThat(broken).as("broken").isEqualTo(decoded.broken);
    assertThat(requests.answered)
        .isEqualTo(decoded.replies.stream().map(ReplyModel.Reply::cookie).toList());
    decoded.replies.forEach(answer -> sameAnswer(requests, answer));
    for (ByteBuffer guarded : requests.buffers.values()) {
      for (int i = 0; i < GUARD; i++) {
        if (guarded.get(i) != 0x5a || guarded.get(guarded.capacity() - 1 - i) != 0x5a) {
          fail("written beside the buffer");
        }
      }
    }
    return broken;
  }

  private static void sameAnswer(RequestTable requests, ReplyModel.Reply answer) {
    NbdRequest request = requests.ended.get(answer.cookie());
    assertThat(request.hasServerError()).as("error").isEqualTo(answer.error());
    if (answer.error()) {
      return;
    }
    if (request.command == NbdProtocolConstants.CMD_READ) {
      assertThat(Arrays.equals(requests.dataOf(answer.cookie()), answer.data()))
          .as("data")
          .isTrue();
    }
    if (request.command == NbdProtocolConstants.CMD_BLOCK_STATUS) {
      assertThat(spread(request.extents())).isEqualTo(merged(answer.extents()));
    }
  }

  private static List<Long> spread(List<Extent> extents) {
    List<Long> words = new ArrayList<>();
    for (Extent extent : extents) {
      words.add(extent.length());
      words.add((extent.hole() ? 1L : 0L) + (extent.zero() ? 2L : 0L));
    }
    return words;
  }

  private static List<Long> merged(List<Long> words) {
    List<Long> merged = new ArrayList<>();
    for (int i = 0; i < words.size(); i += 2) {
      int last = merged.size() - 1;
      if (last > 0 && merged.get(last).equals(words.get(i + 1))) {
        merged.set(last - 1, merged.get(last - 1) + words.get(i));
      } else {
        merged.add(words.get(i));
        merged.add(words.get(i + 1));
      }
    }
    return merged;
  }

  @Test
  void theReaderMatchesTheModelOnEveryStream() {
    for (long seed = 0; seed < 3_000; seed++) {
      assertThat(compareWithTheModel(seed, false)).isFalse();
    }
  }

  @Tag("slow")
  @Test
  void theReaderMatchesTheModelOnEveryCorruptStream() {
    int broken = 0;
    for (long seed = 0; seed < 20_000; seed++) {
      broken += compareWithTheModel(seed, true) ? 1 : 0;
    }
    assertThat(broken).as("streams of both kinds").isBetween(5_000, 17_000);
  }

  @Test
  @Tag("nightly")
  void theReaderMatchesTheModelOnAMillionCorruptStreams() {
    for (long seed = 1_000_000; seed < 2_000_000; seed++) {
      boolean _ = compareWithTheModel(seed, true);
    }
  }
}
