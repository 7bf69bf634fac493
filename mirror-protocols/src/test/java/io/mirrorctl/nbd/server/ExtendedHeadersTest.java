package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.nbd.RawClient.Chunk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests requests and replies with 64-bit lengths. */
@Timeout(TestTimeout.SECONDS)
class ExtendedHeadersTest {
  private static final long SIZE = 1L << 40;
  private static final int PAYLOAD = NbdProtocolConstants.CMD_FLAG_PAYLOAD_LEN;

  private final SimDisk disk = new SimDisk("disk", SIZE);
  private TestServer server;
  private RawClient client;

  @BeforeEach
  void connect() throws IOException {
    server = TestServer.start().with("vol", disk);
    client = RawClient.greeted(server.address());
    assertThat(client.option(NbdProtocolConstants.OPT_EXTENDED_HEADERS))
        .isEqualTo(NbdProtocolConstants.REP_ACK);
  }

  @AfterEach
  void close() throws IOException {
    client.close();
    server.close();
  }

  private void go() throws IOException {
    assertThat(
            client.meta(
                NbdProtocolConstants.OPT_SET_META_CONTEXT,
                "vol",
                NbdProtocolConstants.CONTEXT_BASE_ALLOCATION))
        .isNotEmpty();
    assertThat(client.go("vol").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
  }

  private Chunk exchange(int flags, int type, long offset, long length, byte... data)
      throws IOException {
    client.send(RawClient.extendedRequest(flags, type, 7, offset, length));
    client.send(data);
    Chunk chunk = client.extendedChunk(offset);
    assertThat(chunk.cookie()).isEqualTo(7);
    assertThat(chunk.isLast()).isTrue();
    return chunk;
  }

  @Test
  void writtenDataIsReadBackAndEveryReplyIsAChunk() throws IOException {
    go();
    byte[] data = new byte[4096];
    Arrays.fill(data, (byte) 5);
    Chunk written =
        exchange(
            PAYLOAD | NbdProtocolConstants.CMD_FLAG_FUA,
            NbdProtocolConstants.CMD_WRITE,
            8192,
            4096,
            data);
    assertThat(written.type()).isEqualTo(NbdProtocolConstants.REPLY_TYPE_NONE);
    assertThat(disk.log().getLast().operation().options()).containsExactly(WriteOption.DURABLE);
    // QEMU sends writes in this form.
    assertThat(exchange(0, NbdProtocolConstants.CMD_WRITE, 8192, 4096, data).error()).isZero();
    Chunk read = exchange(0, NbdProtocolConstants.CMD_READ, 8192, 4096);
    assertThat(read.type()).isEqualTo(NbdProtocolConstants.REPLY_TYPE_OFFSET_DATA);
    assertThat(read.buffer()).isEqualTo(ByteBuffer.allocate(4104).putLong(8192).put(data).flip());
    assertThat(exchange(0, NbdProtocolConstants.CMD_FLUSH, 0, 0).type())
        .isEqualTo(NbdProtocolConstants.REPLY_TYPE_NONE);
  }

  @Test
  void oneRequestZeroesTrimsAndDescribesMoreThanFourGigabytes() throws IOException {
    go();
    int part = 65_536; // The disk allocates space in units of this size.
    exchange(PAYLOAD, NbdProtocolConstants.CMD_WRITE, 5L << 30, part, new byte[part]);
    exchange(PAYLOAD, NbdProtocolConstants.CMD_WRITE, 900L << 30, part, new byte[part]);
    ByteBuffer map = exchange(0, NbdProtocolConstants.CMD_BLOCK_STATUS, 0, SIZE).buffer();
    assertThat(map.getInt()).isEqualTo(NbdServerHandshake.CONTEXT_ID);
    assertThat(map.getInt()).isEqualTo(5);
    long[] pairs = new long[10];
    map.asLongBuffer().get(pairs);
    assertThat(pairs)
        .containsExactly(
            5L << 30, 3, part, 0, (895L << 30) - part, 3, part, 0, (124L << 30) - part, 3);

    assertThat(exchange(0, NbdProtocolConstants.CMD_TRIM, 0, 6L << 30).error()).isZero();
    assertThat(
            exchange(0, NbdProtocolConstants.CMD_WRITE_ZEROES, 6L << 30, SIZE - (6L << 30)).error())
        .isZero();
    map = exchange(0, NbdProtocolConstants.CMD_BLOCK_STATUS, 0, SIZE).buffer().position(4);
    assertThat(map).isEqualTo(ByteBuffer.allocate(20).putInt(1).putLong(SIZE).putLong(3).flip());
  }

  @Test
  void anUnexpectedPayloadIsSkipped() throws IOException {
    go();
    long before = disk.count(SimOperation.Kind.WRITE);
    assertThat(
            exchange(PAYLOAD, NbdProtocolConstants.CMD_BLOCK_STATUS, 0, 12, new byte[12]).error())
        .isEqualTo(NbdProtocolConstants.EINVAL);
    assertThat(exchange(PAYLOAD, NbdProtocolConstants.CMD_READ, 0, 512, new byte[512]).error())
        .isEqualTo(NbdProtocolConstants.EINVAL);
    assertThat(exchange(0, NbdProtocolConstants.CMD_READ, 0, -512).error())
        .isEqualTo(NbdProtocolConstants.EINVAL);
    assertThat(exchange(0, NbdProtocolConstants.CMD_WRITE_ZEROES, 512, -512).error())
        .isEqualTo(NbdProtocolConstants.ENOSPC);
    assertThat(exchange(0, NbdProtocolConstants.CMD_READ, 0, 512).error()).isZero();
    assertThat(disk.count(SimOperation.Kind.WRITE)).isEqualTo(before);
    client.send(RawClient.extendedRequest(PAYLOAD, NbdProtocolConstants.CMD_WRITE, 7, 0, -1));
    client.assertClosed();
  }

  @Test
  void extendedHeadersOverrideStructuredRepliesAndRequireOptGo() throws IOException {
    assertThat(client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY))
        .isEqualTo(NbdProtocolConstants.REP_ERR_EXT_HEADER_REQD);
    assertThat(
            client.option(NbdProtocolConstants.OPT_EXTENDED_HEADERS, new byte[1]).getLast().type())
        .isEqualTo(NbdProtocolConstants.REP_ERR_INVALID);
    client.sendOption(NbdProtocolConstants.OPT_EXPORT_NAME, new byte[] {'v', 'o', 'l'});
    client.assertClosed();
  }
}
