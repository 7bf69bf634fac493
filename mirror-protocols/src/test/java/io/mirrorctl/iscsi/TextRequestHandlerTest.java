package io.mirrorctl.iscsi;

import static io.mirrorctl.iscsi.PduConstants.NO_TAG;
import static io.mirrorctl.iscsi.TestTargets.DISKS;
import static io.mirrorctl.iscsi.TestTargets.HOST;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.net.InetAddresses;
import io.mirrorctl.iscsi.IscsiTargetLookup.Offer;
import io.mirrorctl.iscsi.IscsiTargetLookup.PortalAddress;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextInput;
import io.mirrorctl.iscsi.TextRequestHandler.TextResponse;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

class TextRequestHandlerTest {
  private static final String OTHERS = "iqn.2026-01.com.example:others";

  private final TestTargets targets =
      new TestTargets()
          .to(
              HOST,
              new Offer(
                  DISKS,
                  1,
                  List.of(new PortalAddress(":3260", 1), new PortalAddress("[fd00::8]:3261", 2)),
                  Optional.empty()),
              TestTargets.offer(OTHERS, Optional.empty()))
          .to(
              "iqn.2001-04.com.example:other-host",
              TestTargets.offer("iqn.2026-01.com.example:secret", Optional.empty()));

  private TextRequestHandler session(Optional<String> target, String reached) {
    LoginParameters agreed =
        new IscsiOperationalParameters()
            .toLoginParameters(
                new InitiatorPort(HOST, 1),
                1,
                target.map(name -> TestTargets.offer(name, Optional.empty())));
    return new TextRequestHandler(
        targets, agreed, new InetSocketAddress(InetAddresses.forString(reached), 3260));
  }

  private static List<String> ask(TextRequestHandler session, String text)
      throws TextInput.MalformedException {
    TextResponse answer = session.handle(true, false, NO_TAG, UTF_8.encode(text));
    assertThat(answer.isFinal()).isTrue();
    assertThat(answer.continues()).isFalse();
    assertThat(answer.tag()).isEqualTo(NO_TAG);
    return lines(answer);
  }

  private static List<String> lines(TextResponse answer) {
    String text = UTF_8.decode(answer.text()).toString();
    return text.isEmpty() ? List.of() : List.of(text.split("\0"));
  }

  @Test
  void discoveryListsTheTargetsThatTheInitiatorMaySee() throws TextInput.MalformedException {
    TextRequestHandler discovery = session(Optional.empty(), "10.0.0.7");

    assertThat(ask(discovery, "SendTargets=All\0"))
        .containsExactly(
            "TargetName=" + DISKS,
            "TargetAddress=10.0.0.7:3260,1",
            "TargetAddress=[fd00::8]:3261,2",
            "TargetName=" + OTHERS,
            "TargetAddress=10.0.0.7:3260,1");
    assertThat(ask(discovery, "SendTargets=" + OTHERS + "\0"))
        .containsExactly("TargetName=" + OTHERS, "TargetAddress=10.0.0.7:3260,1");
    assertThat(ask(discovery, "SendTargets=iqn.2026-01.com.example:secret\0")).isEmpty();
    assertThat(ask(discovery, "SendTargets=\0")).isEmpty();
  }

  @Test
  void theAddressIsTheOneThatWasReached() throws TextInput.MalformedException {
    assertThat(ask(session(Optional.empty(), "fd00::7"), "SendTargets=" + DISKS + "\0"))
        .contains("TargetAddress=[fd00::7]:3260,1");
    assertThat(ask(session(Optional.empty(), "fe80::7%1"), "SendTargets=" + DISKS + "\0"))
        .contains("TargetAddress=[fe80::7]:3260,1");
  }

  @Test
  void otherSessionsSeeOnlyTheirOwnTarget() throws TextInput.MalformedException {
    TextRequestHandler session = session(Optional.of(DISKS), "10.0.0.7");

    assertThat(ask(session, "SendTargets=\0"))
        .hasSize(3)
        .isEqualTo(ask(session, "SendTargets=" + DISKS + "\0"));
    assertThat(ask(session, "SendTargets=" + OTHERS + "\0")).isEmpty();
    assertThat(ask(session, "SendTargets=All\0")).containsExactly("SendTargets=Reject");
  }

  @Test
  void otherKeysAreAnsweredToo() throws TextInput.MalformedException {
    TextRequestHandler session = session(Optional.of(DISKS), "10.0.0.7");

    assertThat(ask(session, "MaxRecvDataSegmentLength=1024\0MaxBurstLength=4096\0X-a=b\0"))
        .containsExactly("MaxBurstLength=Reject", "X-a=NotUnderstood");
    assertThat(session.segmentToInitiator()).isEqualTo(1024);
    assertThatThrownBy(() -> ask(session, "MaxRecvDataSegmentLength=1\0"))
        .isInstanceOf(TextInput.MalformedException.class);
  }

  @Test
  void aLongListIsSplitAcrossResponses() throws TextInput.MalformedException {
    Offer[] many =
        IntStream.range(0, 500)
            .mapToObj(i -> TestTargets.offer(DISKS + i, Optional.empty()))
            .toArray(Offer[]::new);
    targets.to(HOST, many);
    TextRequestHandler discovery = session(Optional.empty(), "10.0.0.7");

    TextResponse answer = discovery.handle(true, false, NO_TAG, UTF_8.encode("SendTargets=All\0"));
    List<String> all = new ArrayList<>(lines(answer));
    while (!answer.isFinal()) {
      assertThat(answer.continues()).isTrue();
      assertThat(answer.tag()).isNotEqualTo(NO_TAG);
      answer = discovery.handle(true, false, answer.tag(), UTF_8.encode(""));
      all.addAll(lines(answer));
    }

    assertThat(new HashSet<>(all)).hasSize(many.length + 1);
  }

  @Test
  void aRequestMaySpanSeveralPdus() throws TextInput.MalformedException {
    TextRequestHandler discovery = session(Optional.empty(), "10.0.0.7");

    TextResponse first = discovery.handle(false, true, NO_TAG, UTF_8.encode("SendTarg"));
    assertThat(lines(first)).isEmpty();
    assertThat(first.isFinal()).isFalse();
    assertThat(first.continues()).isFalse();

    TextResponse second = discovery.handle(true, false, first.tag(), UTF_8.encode("ets=All\0"));
    assertThat(lines(second)).hasSize(5);
    assertThat(second.isFinal()).isTrue();
  }

  @Test
  void aNewRequestDiscardsAnUnfinishedOne() throws TextInput.MalformedException {
    TextRequestHandler discovery = session(Optional.empty(), "10.0.0.7");
    int tag = discovery.handle(false, true, NO_TAG, UTF_8.encode("X-a=")).tag();

    assertThat(ask(discovery, "SendTargets=All\0")).hasSize(5);
    assertThatThrownBy(() -> discovery.handle(true, false, tag, UTF_8.encode("b\0")))
        .isInstanceOf(TextInput.MalformedException.class)
        .hasMessageContaining("no text exchange is in progress with target transfer tag");
  }
}
