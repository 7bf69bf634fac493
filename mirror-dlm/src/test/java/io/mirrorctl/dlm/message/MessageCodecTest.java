package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.dlm.message.ClusterMessage.Abort;
import io.mirrorctl.dlm.message.ClusterMessage.BitmapNeedsSync;
import io.mirrorctl.dlm.message.ClusterMessage.BitmapResize;
import io.mirrorctl.dlm.message.ClusterMessage.Change;
import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.message.ClusterMessage.Fact;
import io.mirrorctl.dlm.message.ClusterMessage.Hold;
import io.mirrorctl.dlm.message.ClusterMessage.MetadataUpdated;
import io.mirrorctl.dlm.message.ClusterMessage.NewDisk;
import io.mirrorctl.dlm.message.ClusterMessage.Probe;
import io.mirrorctl.dlm.message.ClusterMessage.Remove;
import io.mirrorctl.dlm.message.ClusterMessage.Resume;
import io.mirrorctl.dlm.message.ClusterMessage.ResyncFinished;
import io.mirrorctl.dlm.message.ClusterMessage.ResyncStart;
import io.mirrorctl.dlm.message.ClusterMessage.Resyncing;
import io.mirrorctl.dlm.message.MessageCodec.DecodeResult;
import io.mirrorctl.dlm.store.Bytes;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class MessageCodecTest {
  private static final Map<String, Bytes> GOLDEN = GoldenMessages.read();

  /** Returns the messages that the golden vectors encode. */
  private static Map<String, Envelope> expectedMessages() {
    var all = new LinkedHashMap<String, Envelope>();
    all.put(
        "NewDisk",
        new Envelope(3, 42, new NewDisk(MdUuid.parse("447f425b:21f8c7b7:7413fd5d:9af5dfdb"), 5)));
    all.put("Remove", new Envelope(65535, -1, new Remove(255)));
    all.put("BitmapResize", new Envelope(1, 7, new BitmapResize(1L << 34, 128)));
    all.put("ResyncStart", new Envelope(2, 8, new ResyncStart()));
    all.put("Probe", new Envelope(2, 18, new Probe(6)));
    var lost = new LostSession(new UUID(0x0102030405060708L, 9), new UUID(10, 11), 258);
    all.put("Cut", new Envelope(2, 21, new ClusterMessage.Cut(6, lost)));
    all.put("DiskName", new Envelope(2, 19, new ClusterMessage.DiskName(1, 2, Bytes.utf8("disk"))));
    all.put(
        "Application",
        new Envelope(2, 20, new ClusterMessage.Application(Bytes.of(new byte[] {0, -1, 't', 0}))));
    all.put("Hold", new Envelope(2, 9, new Hold(Change.FAILED, 215, Bits256.of(1, 255))));
    all.put("HoldForRegroup", new Envelope(2, 9, new Hold(Change.REGROUPED, 215, Bits256.NONE)));
    all.put("MetadataUpdated", new Envelope(2, 10, new MetadataUpdated(215, 4)));
    all.put("Resume", new Envelope(2, 11, new Resume(215)));
    all.put("Abort", new Envelope(2, 12, new Abort(11)));
    var first = SectorRange.ofLength(65536, 65536);
    all.put("ResyncingOne", new Envelope(2, 13, new Resyncing(ResyncWindows.of(first))));
    all.put(
        "ResyncingTwo",
        new Envelope(
            2,
            14,
            new Resyncing(
                new ResyncWindows(
                    List.of(first, SectorRange.ofLength(131072, 0xFFFF_FFFFL)),
                    Bits256.of(0, 15, 255)))));
    all.put("ResyncFinished", new Envelope(2, 15, new ResyncFinished()));
    all.put("BitmapNeedsSync", new Envelope(2, 16, new BitmapNeedsSync(3)));
    all.put("ChangeCapacity", new Envelope(2, 17, new ChangeCapacity(1L << 34)));
    all.put("Rewrite", new Envelope(2, 18, new ClusterMessage.Rewrite(3)));
    return all;
  }

  static Stream<String> names() {
    return expectedMessages().keySet().stream();
  }

  @Test
  void thereIsAGoldenVectorOfEveryKind() {
    assertThat(GOLDEN).containsOnlyKeys(expectedMessages().keySet());
    var kinds = new HashSet<Class<?>>();
    expectedMessages().values().forEach(envelope -> kinds.add(envelope.message().getClass()));
    assertThat(kinds).containsExactlyInAnyOrder(kinds());
  }

  private static Class<?>[] kinds() {
    return Stream.of(ClusterMessage.class.getPermittedSubclasses())
        .flatMap(family -> Stream.of(family.getPermittedSubclasses()))
        .toArray(Class<?>[]::new);
  }

  @ParameterizedTest
  @MethodSource("names")
  void aMessageIsEncodedAsItsVector(String name) {
    assertThat(MessageCodec.encode(expectedMessages().get(name))).isEqualTo(GOLDEN.get(name));
  }

  @ParameterizedTest
  @MethodSource("names")
  void aVectorIsDecodedAsItsMessage(String name) {
    assertThat(MessageCodec.decode(GOLDEN.get(name)))
        .isEqualTo(new DecodeResult.Valid(expectedMessages().get(name)));
  }

  @ParameterizedTest
  @MethodSource("names")
  void theTopBitOfTheKindDistinguishesFactsFromProposals(String name) {
    boolean fact = expectedMessages().get(name).message() instanceof Fact;

    assertThat((GOLDEN.get(name).buffer().get(1) & 0x80) != 0).isEqualTo(fact);
  }

  @Test
  void aBlockOfZeroesIsNotAMessage() {
    assertThat(MessageCodec.decode(Bytes.of(new byte[64]))).isEqualTo(new DecodeResult.None());
  }

  @Test
  void anUnknownKindStillIdentifiesTheSenderAndTheResponse() {
    byte[] bytes = GOLDEN.get("NewDisk").toArray();
    bytes[1] = 0x7F;

    assertThat(MessageCodec.decode(Bytes.of(bytes)))
        .isEqualTo(new DecodeResult.Unreadable(3, 42, false, "unknown message kind 0x7f"));
    bytes[1] = (byte) 0xFF;
    assertThat(MessageCodec.decode(Bytes.of(bytes)))
        .isEqualTo(new DecodeResult.Unreadable(3, 42, true, "unknown message kind 0xff"));
  }

  @Test
  void anotherVersionStillIdentifiesTheSenderAndTheResponse() {
    byte[] bytes = GOLDEN.get("Remove").toArray();
    bytes[0] = 2;

    assertThat(MessageCodec.decode(Bytes.of(bytes)))
        .isEqualTo(new DecodeResult.Unreadable(65535, -1, false, "message version 2, not 1"));
  }

  @Tag("slow")
  @ParameterizedTest
  @MethodSource("names")
  void aByteBeyondTheFieldsOfAMessageMustBeZero(String name) {
    byte[] zeroes = GOLDEN.get(name).toArray();
    int used = MessageLayout.of(name).used();
    for (int at = 8; at < 64; at++) {
      if (!MessageLayout.of(name).isField(at)) {
        byte[] bytes = zeroes.clone();
        bytes[at] = 1;
        assertThat(MessageCodec.decode(Bytes.of(bytes)))
            .as("byte %d of %s, which uses %d", at, name, used)
            .isInstanceOfSatisfying(
                DecodeResult.Unreadable.class,
                unreadable -> assertThat(unreadable.reason()).contains("byte"));
      }
    }
  }

  @Test
  void anApplicationPayloadFitsOrIsRejectedWithTheLimit() {
    var full = new Envelope(2, 20, new ClusterMessage.Application(Bytes.utf8("x".repeat(55))));
    assertThat(MessageCodec.decode(MessageCodec.encode(full)))
        .isEqualTo(new DecodeResult.Valid(full));
    assertThatThrownBy(() -> new ClusterMessage.Application(Bytes.utf8("x".repeat(56))))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("56 bytes exceeds the limit of 55");
    byte[] tooLong = GOLDEN.get("Application").toArray();
    tooLong[8] = 56;
    assertThat(MessageCodec.decode(Bytes.of(tooLong))).isInstanceOf(DecodeResult.Unreadable.class);
  }

  @Test
  void bytesOfAnotherLengthAreUnreadable() {
    assertThat(MessageCodec.decode(Bytes.of(new byte[63])))
        .isEqualTo(new DecodeResult.Unreadable(0, 0, true, "message of 63 bytes, not 64"));
  }
}
