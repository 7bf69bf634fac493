package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.nbd.RawClient.OptionReply;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(TestTimeout.SECONDS)
class NbdServerHandshakeTest {
  private static final long SIZE = 8 << 20;
  private static final byte[] NOTHING = {};

  private final SimDisk disk = new SimDisk("disk", SIZE);
  private TestServer server;

  @BeforeEach
  void start() {
    server = TestServer.start();
    server.exports.add("vol0", disk, "the first one");
  }

  @AfterEach
  void stop() {
    server.close();
  }

  private RawClient greeted() throws IOException {
    return RawClient.greeted(server.address());
  }

  @Test
  void unknownClientFlagsCloseTheConnection() throws IOException {
    try (RawClient client = RawClient.connect(server.address())) {
      client.greeting();
      client.send(out -> out.writeInt(RawClient.BOTH_FLAGS | 4));
      client.assertClosed();
    }
  }

  @Test
  void anOldClientMayOnlyNameItsExportAndGetsThePadding() throws IOException {
    try (RawClient client = RawClient.connect(server.address())) {
      client.greeting();
      client.send(out -> out.writeInt(0));
      client.sendOption(
          NbdProtocolConstants.OPT_EXPORT_NAME, "vol0".getBytes(StandardCharsets.UTF_8));
      ByteBuffer reply = client.receive(10 + NbdProtocolConstants.EXPORT_NAME_PADDING);
      assertThat(reply.getLong()).isEqualTo(SIZE);
      assertThat(reply.getShort() & NbdProtocolConstants.FLAG_HAS_FLAGS).isNotZero();
      while (reply.hasRemaining()) {
        assertThat(reply.get()).isZero();
      }
      assertThat(client.simpleRead(0, 512)).containsOnly(0);
    }
    try (RawClient client = RawClient.connect(server.address())) {
      client.greeting();
      client.send(out -> out.writeInt(0));
      client.sendOption(NbdProtocolConstants.OPT_LIST, NOTHING);
      client.assertClosed();
    }
  }

  @Test
  void noZeroesOmitsThePaddingOfTheExportNameReply() throws IOException {
    try (RawClient client = greeted()) {
      client.sendOption(
          NbdProtocolConstants.OPT_EXPORT_NAME, "vol0".getBytes(StandardCharsets.UTF_8));
      assertThat(client.receive(10).getLong()).isEqualTo(SIZE);
      assertThat(client.simpleRead(512, 512)).containsOnly(0);
    }
  }

  @Test
  void anExportNameThatCannotBeServedEndsTheConnection() throws IOException {
    for (byte[] name : List.of("other".getBytes(StandardCharsets.UTF_8), new byte[5000])) {
      try (RawClient client = greeted()) {
        client.sendOption(NbdProtocolConstants.OPT_EXPORT_NAME, name);
        client.assertClosed();
      }
    }
  }

  @Test
  void listNamesEveryExportWithItsDescription() throws IOException {
    server.with("vol1", new SimDisk("other", SIZE));
    try (RawClient client = greeted()) {
      List<OptionReply> replies = client.option(NbdProtocolConstants.OPT_LIST, NOTHING);
      assertThat(replies)
          .extracting(OptionReply::type)
          .containsExactly(
              NbdProtocolConstants.REP_SERVER,
              NbdProtocolConstants.REP_SERVER,
              NbdProtocolConstants.REP_ACK);
      assertThat(replies.getFirst().buffer().getInt()).isEqualTo(4);
      assertThat(replies.getFirst().text().substring(4)).isEqualTo("vol0the first one");
      assertThat(replies.get(1).text().substring(4)).isEqualTo("vol1");
    }
  }

  @Test
  void infoReturnsAllRequestedItemsAndStaysInTheHandshake() throws IOException {
    try (RawClient client = greeted()) {
      List<OptionReply> replies =
          client.option(
              NbdProtocolConstants.OPT_INFO,
              RawClient.goData(
                  "vol0",
                  NbdProtocolConstants.INFO_NAME,
                  NbdProtocolConstants.INFO_DESCRIPTION,
                  NbdProtocolConstants.INFO_BLOCK_SIZE,
                  4711));
      assertThat(replies.getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
      assertThat(info(replies, NbdProtocolConstants.INFO_EXPORT).getLong()).isEqualTo(SIZE);
      assertThat(text(replies, NbdProtocolConstants.INFO_NAME)).isEqualTo("vol0");
      assertThat(text(replies, NbdProtocolConstants.INFO_DESCRIPTION)).isEqualTo("the first one");
      ByteBuffer sizes = info(replies, NbdProtocolConstants.INFO_BLOCK_SIZE);
      assertThat(sizes.getInt()).isEqualTo(512);
      assertThat(sizes.getInt()).isEqualTo(4096);
      assertThat(sizes.getInt()).isEqualTo(32 << 20);
      assertThat(client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY))
          .isEqualTo(NbdProtocolConstants.REP_ACK);
    }
  }

  private static ByteBuffer info(List<OptionReply> replies, int type) {
    return replies.stream()
        .filter(reply -> reply.type() == NbdProtocolConstants.REP_INFO)
        .map(OptionReply::buffer)
        .filter(data -> data.getShort() == type)
        .findAny()
        .orElseThrow();
  }

  private static String text(List<OptionReply> replies, int type) {
    return StandardCharsets.UTF_8.decode(info(replies, type)).toString();
  }

  @Test
  void theEmptyNameMeansTheOnlyExport() throws IOException {
    try (RawClient client = greeted()) {
      List<OptionReply> replies =
          client.option(
              NbdProtocolConstants.OPT_INFO, RawClient.goData("", NbdProtocolConstants.INFO_NAME));
      assertThat(text(replies, NbdProtocolConstants.INFO_NAME)).isEqualTo("vol0");
      server.with("vol1", new SimDisk("other", SIZE));
      assertThat(client.go("").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ERR_UNKNOWN);
      server.with("", new SimDisk("nameless", 1 << 20));
      assertThat(info(client.go(""), NbdProtocolConstants.INFO_EXPORT).getLong())
          .isEqualTo(1 << 20);
    }
  }

  @Test
  void anUnknownExportIsAnErrorAfterWhichTheClientMayContinue() throws IOException {
    try (RawClient client = greeted()) {
      assertThat(client.go("nope").getLast().type())
          .isEqualTo(NbdProtocolConstants.REP_ERR_UNKNOWN);
      assertThat(client.go("vol0").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
      assertThat(client.simpleRead(0, 512)).containsOnly(0);
    }
  }

  @Test
  void optionDataWithWrongLengthsIsInvalidAndTheStreamStaysInSync() throws IOException {
    byte[] good = RawClient.goData("vol0", NbdProtocolConstants.INFO_BLOCK_SIZE);
    byte[] longName = good.clone();
    longName[2] = 1;
    byte[] hugeName = good.clone();
    hugeName[0] = (byte) 0xff;
    byte[] manyInfos = good.clone();
    manyInfos[8] = (byte) 0xff;
    byte[] tail = RawClient.bytes(out -> out.write(concat(good, new byte[3])));
    byte[] notUtf8 = good.clone();
    notUtf8[4] = (byte) 0xff;
    byte[] nul = good.clone();
    nul[5] = 0;
    try (RawClient client = greeted()) {
      for (byte[] bad :
          List.of(NOTHING, new byte[3], longName, hugeName, manyInfos, tail, notUtf8, nul)) {
        for (int option : new int[] {NbdProtocolConstants.OPT_GO, NbdProtocolConstants.OPT_INFO}) {
          List<OptionReply> replies = client.option(option, bad);
          assertThat(replies)
              .extracting(OptionReply::type)
              .containsExactly(NbdProtocolConstants.REP_ERR_INVALID);
          assertThat(replies.getFirst().text()).isNotEmpty();
        }
      }
      for (int option :
          new int[] {
            NbdProtocolConstants.OPT_LIST,
            NbdProtocolConstants.OPT_STRUCTURED_REPLY,
            NbdProtocolConstants.OPT_STARTTLS
          }) {
        assertThat(client.option(option, new byte[] {1}).getLast().type())
            .isEqualTo(NbdProtocolConstants.REP_ERR_INVALID);
      }
      assertThat(client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY))
          .isEqualTo(NbdProtocolConstants.REP_ACK);
      byte[] manyQueries =
          RawClient.bytes(out -> {
            RawClient.string(out, "vol0");
            out.writeInt(Integer.MAX_VALUE);
          });
      assertThat(
              client
                  .option(NbdProtocolConstants.OPT_SET_META_CONTEXT, manyQueries)
                  .getLast()
                  .type())
          .isEqualTo(NbdProtocolConstants.REP_ERR_INVALID);
      assertThat(client.go("vol0").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
    }
  }

  private static byte[] concat(byte[] a, byte[] b) {
    return ByteBuffer.allocate(a.length + b.length).put(a).put(b).array();
  }

  @Test
  void abortIsAcknowledgedAndEndsTheConnection() throws IOException {
    try (RawClient client = greeted()) {
      assertThat(client.option(NbdProtocolConstants.OPT_ABORT))
          .isEqualTo(NbdProtocolConstants.REP_ACK);
      client.assertClosed();
    }
  }

  @Test
  void unknownOptionsAreUnsupportedWhateverTheirData() throws IOException {
    try (RawClient client = greeted()) {
      for (int option : new int[] {NbdProtocolConstants.OPT_PEEK_EXPORT, 4711, -1}) {
        assertThat(client.option(option)).isEqualTo(NbdProtocolConstants.REP_ERR_UNSUP);
        assertThat(client.option(option, new byte[20_000]).getLast().type())
            .isEqualTo(NbdProtocolConstants.REP_ERR_UNSUP);
      }
    }
  }

  @Test
  void aLargeOptionIsSkippedAndAnOversizedOneClosesTheConnection() throws IOException {
    try (RawClient client = greeted()) {
      assertThat(client.option(NbdProtocolConstants.OPT_GO, new byte[100_000]).getLast().type())
          .isEqualTo(NbdProtocolConstants.REP_ERR_TOO_BIG);
      assertThat(client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY))
          .isEqualTo(NbdProtocolConstants.REP_ACK);
      client.send(out -> {
        out.writeLong(NbdProtocolConstants.OPTION_MAGIC);
        out.writeInt(NbdProtocolConstants.OPT_GO);
        out.writeInt(0xf0000000);
      });
      client.assertClosed();
    }
  }

  @Test
  void garbageEndsTheConnection() throws IOException {
    try (RawClient client = greeted()) {
      client.send("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n".getBytes(StandardCharsets.UTF_8));
      client.assertClosed();
    }
  }

  @Test
  void contextsNeedStructuredReplies() throws IOException {
    try (RawClient client = greeted()) {
      byte[] data =
          RawClient.bytes(out -> {
            RawClient.string(out, "vol0");
            out.writeInt(0);
          });
      for (int option :
          new int[] {
            NbdProtocolConstants.OPT_SET_META_CONTEXT, NbdProtocolConstants.OPT_LIST_META_CONTEXT
          }) {
        assertThat(client.option(option, data).getLast().type())
            .isEqualTo(NbdProtocolConstants.REP_ERR_INVALID);
      }
    }
  }

  @Test
  void contextsAreListedByNameWildcardOrAll() throws IOException {
    try (RawClient client = greeted()) {
      client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY);
      int list = NbdProtocolConstants.OPT_LIST_META_CONTEXT;
      assertThat(client.meta(list, "vol0")).containsExactly("0 base:allocation");
      assertThat(client.meta(list, "vol0", "base:")).containsExactly("0 base:allocation");
      assertThat(client.meta(list, "vol0", "x-y:", "base:allocation"))
          .containsExactly("0 base:allocation");
      assertThat(client.meta(list, "vol0", "base:other", "qemu:dirty-bitmap:b", "nonsense"))
          .isEmpty();
      assertThat(client.meta(list, "")).containsExactly("0 base:allocation");
    }
  }

  @Test
  void onlyTheExactNameSelectsAContext() throws IOException {
    try (RawClient client = greeted()) {
      client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY);
      int set = NbdProtocolConstants.OPT_SET_META_CONTEXT;
      assertThat(client.meta(set, "vol0")).isEmpty();
      assertThat(client.meta(set, "vol0", "base:")).isEmpty();
      assertThat(client.meta(set, "vol0", "base:allocation", "base:allocation"))
          .containsExactly("1 base:allocation");
    }
  }

  @Test
  void aContextSelectionAppliesToItsExportUntilItIsReplaced() throws IOException {
    server.with("vol1", new SimDisk("other", SIZE));
    assertThat(statusAfter(client -> {})).isEqualTo(NbdProtocolConstants.EINVAL);
    assertThat(statusAfter(client -> select(client, "vol0", "base:allocation"))).isZero();
    assertThat(statusAfter(client -> select(client, "vol1", "base:allocation")))
        .isEqualTo(NbdProtocolConstants.EINVAL);
    assertThat(
            statusAfter(client -> {
              select(client, "vol0", "base:allocation");
              select(client, "vol0");
            }))
        .isEqualTo(NbdProtocolConstants.EINVAL);
    assertThat(
            statusAfter(client -> {
              select(client, "vol0", "base:allocation");
              byte[] unknown =
                  RawClient.bytes(out -> {
                    RawClient.string(out, "nope");
                    out.writeInt(0);
                  });
              assertThat(
                      client
                          .option(NbdProtocolConstants.OPT_SET_META_CONTEXT, unknown)
                          .getLast()
                          .type())
                  .isEqualTo(NbdProtocolConstants.REP_ERR_UNKNOWN);
            }))
        .isEqualTo(NbdProtocolConstants.EINVAL);
  }

  private interface Negotiation {
    void with(RawClient client) throws IOException;
  }

  private static void select(RawClient client, String export, String... queries)
      throws IOException {
    client.meta(NbdProtocolConstants.OPT_SET_META_CONTEXT, export, queries);
  }

  private int statusAfter(Negotiation negotiation) throws IOException {
    try (RawClient client = greeted()) {
      client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY);
      negotiation.with(client);
      client.go("vol0");
      client.sendRequest(0, NbdProtocolConstants.CMD_BLOCK_STATUS, 5, 0, 4096);
      return client.error(5);
    }
  }

  @Test
  void alignedRequestsAreServedWithoutBlockSizeNegotiation() throws IOException {
    server.with("big", new SimDisk("big", SIZE, 4096));
    try (RawClient client = greeted()) {
      List<OptionReply> replies =
          client.option(
              NbdProtocolConstants.OPT_GO, RawClient.goData("big", NbdProtocolConstants.INFO_NAME));
      assertThat(replies.getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
      assertThat(info(replies, NbdProtocolConstants.INFO_BLOCK_SIZE).getInt()).isEqualTo(4096);
      assertThat(client.simpleRead(4096, 4096)).containsOnly(0);
      client.sendRequest(0, NbdProtocolConstants.CMD_READ, 7, 512, 512);
      assertThat(client.simpleReply(7)).isEqualTo(NbdProtocolConstants.EINVAL);
      assertThat(client.simpleRead(0, 8192)).containsOnly(0);
    }
    try (RawClient client = greeted()) {
      client.sendOption(
          NbdProtocolConstants.OPT_EXPORT_NAME, "big".getBytes(StandardCharsets.UTF_8));
      client.receive(10);
      assertThat(client.simpleRead(0, 4096)).containsOnly(0);
    }
  }

  @Test
  void aClientMayUseSectorsWithoutBlockSizeNegotiation() throws IOException {
    try (RawClient client = greeted()) {
      assertThat(
              client.option(NbdProtocolConstants.OPT_GO, RawClient.goData("vol0")).getLast().type())
          .isEqualTo(NbdProtocolConstants.REP_ACK);
    }
  }

  @Test
  void flagsReflectTheDevicesFeatures() throws IOException {
    int always =
        NbdProtocolConstants.FLAG_HAS_FLAGS
            | NbdProtocolConstants.FLAG_SEND_FLUSH
            | NbdProtocolConstants.FLAG_SEND_FUA
            | NbdProtocolConstants.FLAG_SEND_CACHE;
    int writable = always | NbdProtocolConstants.FLAG_SEND_WRITE_ZEROES;
    assertThat(flags(Set.of(), false)).isEqualTo(writable);
    assertThat(flags(Set.of(), true)).isEqualTo(writable | NbdProtocolConstants.FLAG_SEND_DF);
    assertThat(flags(Set.of(DeviceFeature.DISCARD), false)).isEqualTo(writable);
    assertThat(flags(Set.of(DeviceFeature.DISCARD_ZEROES), false)).isEqualTo(writable);
    assertThat(flags(Set.of(DeviceFeature.DISCARD, DeviceFeature.DISCARD_ZEROES), false))
        .isEqualTo(writable | NbdProtocolConstants.FLAG_SEND_TRIM);
    assertThat(flags(Set.of(DeviceFeature.FAST_ZEROES), false))
        .isEqualTo(writable | NbdProtocolConstants.FLAG_SEND_FAST_ZERO);
    assertThat(flags(Set.of(DeviceFeature.SHARED_FLUSH), false))
        .isEqualTo(writable | NbdProtocolConstants.FLAG_CAN_MULTI_CONN);
    assertThat(flags(EnumSet.allOf(DeviceFeature.class), false))
        .isEqualTo(
            always
                | NbdProtocolConstants.FLAG_READ_ONLY
                | NbdProtocolConstants.FLAG_CAN_MULTI_CONN);
  }

  private int flags(Set<DeviceFeature> features, boolean structured) throws IOException {
    disk.features(features);
    try (RawClient client = greeted()) {
      if (structured) {
        client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY);
      }
      ByteBuffer info = info(client.go("vol0"), NbdProtocolConstants.INFO_EXPORT);
      return info.getShort(Short.BYTES + Long.BYTES);
    }
  }

  @Test
  void withoutTlsAStartTlsIsRefused() throws IOException {
    try (RawClient client = greeted()) {
      assertThat(client.option(NbdProtocolConstants.OPT_STARTTLS))
          .isEqualTo(NbdProtocolConstants.REP_ERR_POLICY);
      assertThat(client.go("vol0").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
    }
  }
}
