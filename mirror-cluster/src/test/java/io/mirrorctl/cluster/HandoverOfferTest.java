package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.cluster.HandoverOffer.Claim;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class HandoverOfferTest {
  private static final UUID DISK = new UUID(0, 1);
  private static final HandoverOffer OFFER =
      new HandoverOffer(ImmutableList.of(new Claim(DISK, 7, 20, 5000)), false);
  private static final String TEXT =
      "mirrorctl-handover 1\nclaim 00000000-0000-0000-0000-000000000001 7 20 5000";

  @Test
  void theFormatIsStable() {
    assertThat(OFFER.encode()).isEqualTo(TEXT);
    assertThat(OFFER.accept().encode()).isEqualTo(TEXT + "\naccepted");
    assertThat(HandoverOffer.decode(TEXT)).contains(OFFER);
    assertThat(HandoverOffer.decode(TEXT + "\naccepted")).contains(OFFER.accept());
  }

  @Test
  void aDamagedOrNewerRecordIsNoOffer() {
    assertThat(HandoverOffer.decode("")).isEmpty();
    assertThat(HandoverOffer.decode(TEXT.replace("handover 1", "handover 2"))).isEmpty();
    assertThat(HandoverOffer.decode(TEXT.replace(" 20 ", " x "))).isEmpty();
    assertThat(HandoverOffer.decode(TEXT + " 1")).isEmpty();
  }

  @Test
  void onlyTheLastClaimOrALaterOneProvesACopy() {
    assertThat(OFFER.isProvedBy(new Claim(DISK, 7, 20, 5000))).isTrue();
    assertThat(OFFER.isProvedBy(new Claim(DISK, 7, 21, 7000))).isTrue();
    assertThat(OFFER.isProvedBy(new Claim(DISK, 7, 19, 5000))).isFalse();
    assertThat(OFFER.isProvedBy(new Claim(DISK, 7, 90, 4000))).isFalse();
    assertThat(OFFER.isProvedBy(new Claim(DISK, 6, 20, 5000))).isFalse();
    assertThat(OFFER.isProvedBy(new Claim(new UUID(0, 2), 7, 20, 5000))).isFalse();
  }
}
