package io.mirrorctl.volume.replica;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.ImmutableSortedMap;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.copy.PieceHashes;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.core.pool.SnapshotId;
import java.io.IOException;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Tests the codec of the requests and results, and fuzzes its decoders. */
class ReplicaMessagesTest {

  private static final UUID ORIGIN = new UUID(1, 2);
  private static final ReplicaMessages.Turn TURN =
      new ReplicaMessages.Turn(ORIGIN, 8192, 1 << 20, 0);
  private static final ReplicaMessages.Offer OFFER =
      new ReplicaMessages.Offer(ORIGIN, Optional.of(3L), 1 << 20, 512, true, Optional.of(20L));

  static List<ReplicaMessages.Request> requests() {
    return List.of(
        new ReplicaMessages.Probe(true),
        new ReplicaMessages.Begin(-1, List.of(4L, 5L), 60_000),
        new ReplicaMessages.Changes(TURN, 4),
        new ReplicaMessages.Differing(
            TURN,
            new PieceHashes(ImmutableSortedMap.of(65536L, Hashing.sha256().hashInt(1)), 1 << 20)),
        new ReplicaMessages.Checksums(ORIGIN, Optional.empty(), 100),
        new ReplicaMessages.Confirm(6));
  }

  @ParameterizedTest
  @MethodSource("requests")
  void aRequestIsDecodedWholeOrRefused(ReplicaMessages.Request request) throws IOException {
    byte[] valid = ReplicaMessages.encode(request);
    assertThat(ReplicaMessages.decodeRequest(valid)).isEqualTo(request);
    for (int length = 0; length <= valid.length + 1; length++) {
      byte[] other = Arrays.copyOf(valid, length);
      if (length != valid.length) {
        assertThatThrownBy(() -> ReplicaMessages.decodeRequest(other))
            .isInstanceOf(IOException.class);
      }
    }
    var random = new SplittableRandom(1);
    for (int round = 0; round < 2000; round++) {
      try {
        ReplicaMessages.Request found = ReplicaMessages.decodeRequest(mutated(valid, random));
        assertThat(ReplicaMessages.decodeRequest(ReplicaMessages.encode(found))).isEqualTo(found);
      } catch (IOException e) {
        assertThat(e).hasMessageContaining("between the sites");
      }
    }
  }

  @Test
  void everyAcceptedOfferCanDescribeASnapshot() throws IOException {
    byte[] valid = ReplicaMessages.encode(OFFER);
    assertThat(ReplicaMessages.decodeOffer(valid)).isEqualTo(OFFER);
    var random = new SplittableRandom(1);
    for (int round = 0; round < 5000; round++) {
      try {
        ReplicaMessages.Offer offer = ReplicaMessages.decodeOffer(mutated(valid, random));
        var description =
            new SnapshotDescription(
                new SnapshotId("v", "a", ORIGIN),
                ORIGIN,
                Instant.EPOCH,
                offer.sizeBytes(),
                offer.sectorBytes());
        assertThat(Manifest.fileBytes(description.sizeBytes())).isPositive();
      } catch (IOException e) {
        assertThat(e).hasMessageContaining("between the sites");
      }
    }
  }

  private static byte[] mutated(byte[] valid, SplittableRandom random) {
    byte[] bytes = valid.clone();
    for (int count = random.nextInt(1, 4); count > 0; count--) {
      bytes[random.nextInt(bytes.length)] = (byte) (random.nextBoolean() ? random.nextInt() : -1);
    }
    return bytes;
  }
}
