package io.mirrorctl.iscsi;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.iscsi.LoginStateMachine.LoginRequest;
import io.mirrorctl.iscsi.LoginStateMachine.LoginResponse;
import io.mirrorctl.iscsi.LoginStateMachine.LoginStatus;
import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
import java.util.Map;

/** A scripted initiator that sends the login requests that a test specifies. */
final class LoginDialog {
  static final long ISID = 0x23d_000001L;
  static final int CID = 3;

  private final LoginStateMachine login;
  private LoginResponse last = LoginResponse.refused(LoginStatus.SUCCESS, "");

  LoginDialog(IscsiTargetLookup targets) {
    this(targets, 1);
  }

  LoginDialog(IscsiTargetLookup targets, long seed) {
    login = new LoginStateMachine(targets, Env.seeded(seed));
  }

  /** Sends keys and values as pairs in one text. */
  LoginDialog send(int flags, String... pairs) {
    return sendText(flags, String.join("\0", pairs) + (pairs.length == 0 ? "" : "\0"));
  }

  LoginDialog sendText(int flags, String text) {
    last = login.handle(new LoginRequest(flags, 0, ISID, 0, CID, UTF_8.encode(text)));
    return this;
  }

  LoginResponse answer(LoginRequest request) {
    last = login.handle(request);
    return last;
  }

  LoginResponse last() {
    return last;
  }

  /** See {@link LoginStateMachine#initiator}. */
  String initiator() {
    return login.initiator();
  }

  /** Returns the keys of the last response. */
  Map<String, String> keys() {
    assertThat(last.status()).as(last.reason()).isEqualTo(LoginStatus.SUCCESS);
    return keys(last.text());
  }

  /**
   * Returns the keys of the last response except the given ones, each of which is a key or a key
   * with its value.
   */
  Map<String, String> keysExcept(String... expected) {
    Map<String, String> keys = keys();
    for (String one : expected) {
      keys.entrySet().removeIf(pair -> one.equals(pair.getKey()) || one.equals(pair.toString()));
    }
    return keys;
  }

  static Map<String, String> keys(ByteBuffer text) {
    Map<String, String> keys = new LinkedHashMap<>();
    for (String pair : Splitter.on('\0').omitEmptyStrings().split(UTF_8.decode(text.duplicate()))) {
      int equals = pair.indexOf('=');
      assertThat(keys.put(pair.substring(0, equals), pair.substring(equals + 1))).isNull();
    }
    return keys;
  }

  LoginParameters agreed() {
    assertThat(last.status()).as(last.reason()).isEqualTo(LoginStatus.SUCCESS);
    return last.parameters().orElseThrow();
  }
}
