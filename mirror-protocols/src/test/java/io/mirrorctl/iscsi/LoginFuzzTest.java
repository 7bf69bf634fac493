package io.mirrorctl.iscsi;

import static io.mirrorctl.iscsi.TestTargets.DISKS;
import static io.mirrorctl.iscsi.TestTargets.HOST;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.net.InetAddresses;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.iscsi.ChapAuthenticator.ChapAlgorithm;
import io.mirrorctl.iscsi.IscsiTargetLookup.Chap;
import io.mirrorctl.iscsi.IscsiTargetLookup.Credentials;
import io.mirrorctl.iscsi.LoginStateMachine.LoginRequest;
import io.mirrorctl.iscsi.LoginStateMachine.LoginResponse;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextInput;
import io.mirrorctl.iscsi.TextRequestHandler.TextResponse;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes login and text requests. Every request must get a response or end the connection. */
class LoginFuzzTest {
  private static final String OPEN = "iqn.2026-01.com.example:open";
  private static final String SECRET = "secret-of-host";

  /** One target requires authentication, and the other does not. */
  private static final IscsiTargetLookup TARGETS =
      new TestTargets()
          .to(
              HOST,
              TestTargets.offer(
                  DISKS,
                  Optional.of(
                      new Chap(
                          new Credentials("host", SECRET),
                          Optional.of(new Credentials("disks", "secret-of-disks"))))),
              TestTargets.offer(OPEN, Optional.empty()));

  @TestFactory
  Stream<DynamicTest> whateverComesIsAnswered() {
    return FuzzTests.of(LoginFuzzTest.class);
  }

  /** Splits the input into requests at the byte 0xff, which does not occur in valid text. */
  private static List<ByteBuffer> requests(byte[] input) {
    List<ByteBuffer> requests = new ArrayList<>();
    int begin = 0;
    for (int i = 0; i <= input.length; i++) {
      if (i == input.length || input[i] == (byte) 0xff) {
        requests.add(ByteBuffer.wrap(input, begin, i - begin).slice());
        begin = i + 1;
      }
    }
    return requests;
  }

  /**
   * Each request consists of its flags and text. No initiator may reach a target without the
   * required authentication.
   */
  static void loginRequests(byte[] input) {
    var login = new LoginStateMachine(TARGETS, Env.seeded(1));
    for (ByteBuffer request : requests(input)) {
      int flags = request.hasRemaining() ? Byte.toUnsignedInt(request.get()) : 0;
      LoginResponse answer = login.handle(new LoginRequest(flags, 0, 1, 0, 1, request));

      assertThat(answer.text().remaining()).isLessThanOrEqualTo(8192);
      if (answer.isRefused()) {
        assertThat(answer.reason()).isNotBlank().matches("\\P{Cntrl}*");
        assertThat(answer.text().hasRemaining()).isFalse();
        assertThat(answer.parameters()).isEmpty();
        return;
      }
      LoginDialog.keys(answer.text());
      if (answer.parameters().isPresent()) {
        check(answer.parameters().get(), input);
        return;
      }
    }
  }

  private static void check(LoginParameters agreed, byte[] input) {
    assertThat(agreed.firstBurst()).isBetween(512, agreed.maxBurst());
    assertThat(agreed.segmentToInitiator()).isBetween(512, 0xffffff);
    if (agreed.isDiscovery()) {
      return;
    }
    assertThat(agreed.initiator()).isEqualTo(new InitiatorPort(HOST, 1));
    if (agreed.target().equals(Optional.of(DISKS))) {
      assertThat(proofs()).anySatisfy(proof -> assertThat(text(input)).containsIgnoringCase(proof));
    } else {
      assertThat(agreed.target()).contains(OPEN);
    }
  }

  private static String text(byte[] input) {
    return new String(input, UTF_8);
  }

  /** Returns the correct responses, in hex, to the challenge that this random seed produces. */
  private static List<String> proofs() {
    var random = Env.seeded(1);
    int identifier = random.nextInt(256);
    byte[] challenge = new byte[32];
    random.nextBytes(challenge);
    return IntStream.rangeClosed(5, 8)
        .mapToObj(number -> ChapAlgorithm.strongest(List.of("" + number)).orElseThrow())
        .map(algorithm -> TextKeyValueCodec.hex(algorithm.response(identifier, SECRET, challenge)))
        .toList();
  }

  /** Each request consists of its flags and text. The tag is the one that the target assigned. */
  static void textRequests(byte[] input) {
    LoginParameters agreed =
        new IscsiOperationalParameters()
            .toLoginParameters(new InitiatorPort(HOST, 1), 1, Optional.empty());
    var reached = new InetSocketAddress(InetAddresses.forString("10.0.0.7"), 3260);
    var session = new TextRequestHandler(TARGETS, agreed, reached);
    int tag = PduConstants.NO_TAG;
    for (ByteBuffer request : requests(input)) {
      int flags = request.hasRemaining() ? request.get() : 0;
      int most = session.segmentToInitiator();
      try {
        TextResponse answer =
            session.handle((flags & 0x80) != 0, (flags & 0x40) != 0, tag, request);

        assertThat(answer.text().remaining())
            .isLessThanOrEqualTo(Math.max(most, session.segmentToInitiator()));
        assertThat(answer.isFinal()).isEqualTo(answer.tag() == PduConstants.NO_TAG);
        tag = answer.tag();
      } catch (TextInput.MalformedException e) {
        assertThat(e).hasMessageMatching("\\P{Cntrl}+");
        tag = PduConstants.NO_TAG;
      }
    }
  }
}
