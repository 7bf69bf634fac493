package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.PeerChecksumRequestHandler;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.ClusterMessage.Application;
import io.mirrorctl.dlm.store.Bytes;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.OptionalInt;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

class ChecksumMessagesTest {
  /**
   * The node in slot 2, which has written blocks 1,300 and 1,309, and has room for 1,000 sectors.
   */
  private static final class Peer implements PeerChecksumRequestHandler {
    @Override
    public int slot() {
      return 2;
    }

    @Override
    public boolean isEnabled() {
      return true;
    }

    @Override
    public BitSet writtenBlocks(long first, int count) {
      var written = new BitSet();
      IntStream.range(0, count)
          .filter(i -> first + i == 1300 || first + i == 1309)
          .forEach(written::set);
      return written;
    }

    @Override
    public OptionalInt prepareChange(long neededSectors) {
      return neededSectors > 1000 ? OptionalInt.of(3) : OptionalInt.empty();
    }
  }

  private static Answer answer(Application message) {
    return ChecksumMessages.answer(message, () -> new Peer());
  }

  @Test
  void proposalsHaveTheDocumentedLayout() {
    assertThat(ChecksumMessages.query(2, 0x0504, 0x0103).content().toArray())
        .containsExactly(1, 2, 0, 3, 1, 4, 5, 0, 0, 0, 0, 0, 0);
    assertThat(ChecksumMessages.change(0x0706).content().toArray())
        .containsExactly(2, 6, 7, 0, 0, 0, 0, 0, 0);
  }

  @Test
  void onlyTheAddressedNodeReplies() {
    String reply = "w12c0102" + "0".repeat(28);
    assertThat(answer(ChecksumMessages.query(1, 1000, 500))).isEqualTo(new Answer.Accepted());
    assertThat(answer(ChecksumMessages.query(2, 1000, 500))).isEqualTo(new Answer.Refused(reply));
    assertThat(ChecksumMessages.decodeReply(reply))
        .contains(
            new ChecksumMessages.WrittenBlocksReply(300, BitSet.valueOf(new long[] {1 | 1 << 9})));
    assertThat(ChecksumMessages.decodeReply(ChecksumMessages.UNRECOGNIZED_REASON)).isEmpty();
  }

  @Test
  void aChangeIsRejectedIfADiskIsTooSmall() {
    assertThat(answer(ChecksumMessages.change(1000))).isEqualTo(new Answer.Accepted());
    assertThat(answer(ChecksumMessages.change(1001))).isEqualTo(new Answer.Refused("too small: 3"));
  }

  @Test
  void malformedContentIsRefused() {
    List<Application> malformed =
        new ArrayList<>(
            List.of(ChecksumMessages.query(2, -1, 1), ChecksumMessages.query(2, 0, 0x1000)));
    byte[] query = ChecksumMessages.query(2, 0, 1).content().toArray();
    IntStream.rangeClosed(0, Application.MAX_BYTES)
        .filter(length -> length != query.length)
        .forEach(length -> malformed.add(new Application(Bytes.of(Arrays.copyOf(query, length)))));
    assertThat(malformed)
        .map(ChecksumMessagesTest::answer)
        .containsOnly(new Answer.Refused(ChecksumMessages.UNRECOGNIZED_REASON));
  }
}
