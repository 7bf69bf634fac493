package io.mirrorctl.iscsi;

import static io.mirrorctl.iscsi.LoginStateMachine.LoginRequest.CONTINUE;
import static io.mirrorctl.iscsi.LoginStateMachine.LoginRequest.TRANSIT;
import static io.mirrorctl.iscsi.LoginStateMachine.LoginStatus.FORBIDDEN;
import static io.mirrorctl.iscsi.LoginStateMachine.LoginStatus.INITIATOR_ERROR;
import static io.mirrorctl.iscsi.LoginStateMachine.LoginStatus.INVALID_DURING_LOGIN;
import static io.mirrorctl.iscsi.LoginStateMachine.LoginStatus.MISSING_PARAMETER;
import static io.mirrorctl.iscsi.LoginStateMachine.LoginStatus.NOT_FOUND;
import static io.mirrorctl.iscsi.LoginStateMachine.LoginStatus.NO_SUCH_SESSION;
import static io.mirrorctl.iscsi.LoginStateMachine.LoginStatus.SERVICE_UNAVAILABLE;
import static io.mirrorctl.iscsi.LoginStateMachine.LoginStatus.SESSION_TYPE_NOT_SUPPORTED;
import static io.mirrorctl.iscsi.LoginStateMachine.LoginStatus.SUCCESS;
import static io.mirrorctl.iscsi.LoginStateMachine.LoginStatus.UNSUPPORTED_VERSION;
import static java.util.Objects.requireNonNull;

import com.google.common.base.Ascii;
import com.google.common.base.CharMatcher;
import io.mirrorctl.iscsi.IscsiTargetLookup.Chap;
import io.mirrorctl.iscsi.IscsiTargetLookup.Offer;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextInput;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextOutput;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.random.RandomGenerator;
import org.jspecify.annotations.Nullable;

/**
 * The state machine for the login phase of one connection. It performs no I/O. Each request gets
 * one response. The login ends with a response that either refuses the login or carries the {@link
 * LoginParameters}.
 *
 * <p>Contract: an initiator can log in only to a target that is offered to it. If that target
 * requires authentication, the initiator must authenticate before the login can complete. Memory
 * use is bounded by {@link TextInput#MAX_BYTES}. The caller limits the duration of a login by
 * closing the connection.
 *
 * <p>A session has only one connection, so a request to add a second connection is refused with
 * {@link LoginStatus#NO_SUCH_SESSION}.
 *
 * <p>Threading: not thread-safe.
 */
final class LoginStateMachine {
  private static final int SECURITY = 0;
  private static final int OPERATIONAL = 1;
  private static final int FULL_FEATURE = 3;

  /** Keys that identify the session; some initiators repeat them in the next stage. */
  private static final Set<String> IDENTITY_KEYS =
      Set.of("InitiatorName", "InitiatorAlias", "TargetName", "SessionType");

  /** Values that are valid only in responses, never in offers. */
  private static final Set<String> RESPONSE_ONLY_VALUES =
      Set.of("Irrelevant", "NotUnderstood", "Reject");

  private static final CharMatcher UNPRINTABLE = CharMatcher.inRange('!', '~').negate();

  private final IscsiTargetLookup targets;
  private final RandomGenerator random;

  private final TextInput input = new TextInput();
  private final TextOutput output = new TextOutput();
  private final IscsiOperationalParameters operational = new IscsiOperationalParameters();

  /**
   * The keys that were received in this login stage, plus the keys that identify the session. The
   * login remembers the keys of the current stage so that it can detect duplicates.
   */
  private final Map<String, String> receivedKeys = new HashMap<>();

  private @Nullable LoginRequest firstRequest;
  private int stage;
  private @Nullable Peer peer;

  /**
   * The initiator that is logging in.
   *
   * @param offer the offer of the requested target; empty for a discovery session
   */
  private record Peer(
      InitiatorPort initiator, Optional<Offer> offer, ChapAuthenticator authentication) {}

  LoginStateMachine(IscsiTargetLookup targets, RandomGenerator random) {
    this.targets = targets;
    this.random = random;
  }

  /**
   * Returns the response to a request. No further request may follow a refusal or a response that
   * completes the login.
   */
  LoginResponse handle(LoginRequest request) {
    try {
      checkHeader(request);
      if (output.isEmpty()) {
        Optional<Map<String, String>> keys = input.add(request.text(), request.continues());
        if (keys.isPresent()) {
          processKeys(keys.get(), request);
        }
      } else if (request.text().hasRemaining() || request.continues()) {
        throw new LoginRefusal(
            INITIATOR_ERROR, "the initiator sent text before the response was complete");
      }
      return respond(request);
    } catch (TextInput.MalformedException e) {
      return LoginResponse.refused(INITIATOR_ERROR, e.getMessage());
    } catch (LoginRefusal e) {
      return LoginResponse.refused(e.status(), e.getMessage());
    }
  }

  /**
   * Returns the initiator's name for display, or an empty string if the initiator gave none. An
   * invalid name is truncated to the maximum length. In an invalid name, a question mark replaces
   * each space and each character that is not printable ASCII.
   */
  String initiator() {
    String name = receivedKeys.getOrDefault("InitiatorName", "");
    try {
      return IscsiName.ofInitiator(name);
    } catch (IllegalArgumentException e) {
      return UNPRINTABLE.replaceFrom(Ascii.truncate(name, IscsiName.MAX_BYTES, "..."), '?');
    }
  }

  private void checkHeader(LoginRequest request) throws LoginRefusal {
    if (request.versionMin() > 0) {
      throw new LoginRefusal(
          UNSUPPORTED_VERSION, "unsupported iSCSI version " + request.versionMin());
    }
    if (firstRequest == null) {
      if (request.tsih() != 0) {
        throw new LoginRefusal(
            NO_SUCH_SESSION, "there is no session " + request.tsih() + " to join");
      }
      firstRequest = request;
      stage = request.stage();
    } else if (request.isid() != firstRequest.isid()
        || request.cid() != firstRequest.cid()
        || request.tsih() != 0) {
      throw new LoginRefusal(
          INVALID_DURING_LOGIN, "the session or connection ID changed in the middle of a login");
    }
    boolean known = stage == SECURITY || stage == OPERATIONAL;
    if (!known || request.stage() != stage) {
      throw new LoginRefusal(INVALID_DURING_LOGIN, "unexpected login stage " + request.stage());
    }
    int next = request.nextStage();
    boolean ahead = next == FULL_FEATURE || (next == OPERATIONAL && stage == SECURITY);
    if (request.transit() && (request.continues() || !ahead)) {
      throw new LoginRefusal(
          INITIATOR_ERROR, "invalid transition from stage %d to %d".formatted(stage, next));
    }
  }

  private void processKeys(Map<String, String> all, LoginRequest request)
      throws LoginRefusal, TextInput.MalformedException {
    Map<String, String> keys = new LinkedHashMap<>();
    for (var pair : all.entrySet()) {
      String before = receivedKeys.putIfAbsent(pair.getKey(), pair.getValue());
      boolean duplicate = before != null;
      if (duplicate && !(IDENTITY_KEYS.contains(pair.getKey()) && before.equals(pair.getValue()))) {
        throw new LoginRefusal(INITIATOR_ERROR, pair.getKey() + " was sent twice");
      }
      if (!duplicate && !RESPONSE_ONLY_VALUES.contains(pair.getValue())) {
        keys.put(pair.getKey(), pair.getValue());
      }
    }
    if (peer == null) {
      peer = identify(keys, request);
      if (peer.offer().isPresent()) {
        output.put("TargetPortalGroupTag", Integer.toString(peer.offer().get().group()));
      }
      if (stage == OPERATIONAL) {
        boolean _ = peer.authentication().mayProceed();
      }
    }
    keys.keySet().removeAll(IDENTITY_KEYS);
    if (stage == SECURITY) {
      peer.authentication().processKeys(keys, output);
      keys.forEach((key, value) ->
          output.put(key, IscsiOperationalParameters.outOfStageResponse(key, value)));
    } else {
      operational.negotiate(keys, output);
    }
  }

  private Peer identify(Map<String, String> keys, LoginRequest request) throws LoginRefusal {
    String initiator = validateInitiatorName(required(keys, "InitiatorName"));
    var port = new InitiatorPort(initiator, request.isid());
    List<Offer> offers = targets.offersFor(initiator);
    String type = keys.getOrDefault("SessionType", "Normal");
    // Check for an outage after reading the offers, because an outage may be the reason why the
    // list is empty.
    Optional<String> outage = targets.outage();
    if (outage.isPresent()) {
      throw new LoginRefusal(SERVICE_UNAVAILABLE, outage.get());
    }
    if (type.equals("Discovery")) {
      List<Chap> chaps = offers.stream().flatMap(one -> one.chap().stream()).distinct().toList();
      return new Peer(port, Optional.empty(), new ChapAuthenticator(chaps, false, random));
    }
    if (!type.equals("Normal")) {
      throw new LoginRefusal(SESSION_TYPE_NOT_SUPPORTED, "no such session type");
    }
    String target = Ascii.toLowerCase(required(keys, "TargetName"));
    Optional<Offer> found = offers.stream().filter(one -> one.target().equals(target)).findFirst();
    if (found.isEmpty() && targets.isTemporarilyUnavailable(target, initiator)) {
      throw new LoginRefusal(SERVICE_UNAVAILABLE, "this node does not serve the target now");
    }
    if (offers.isEmpty()) {
      throw new LoginRefusal(FORBIDDEN, "no target is offered to this initiator");
    }
    Offer offer =
        found.orElseThrow(() ->
            new LoginRefusal(NOT_FOUND, "no target of that name is offered to this initiator"));
    List<Chap> chap = offer.chap().stream().toList();
    return new Peer(port, Optional.of(offer), new ChapAuthenticator(chap, !chap.isEmpty(), random));
  }

  private static String required(Map<String, String> keys, String key) throws LoginRefusal {
    String value = keys.get(key);
    if (value == null) {
      throw new LoginRefusal(MISSING_PARAMETER, "the login request has no " + key);
    }
    return value;
  }

  private static String validateInitiatorName(String name) throws LoginRefusal {
    try {
      return IscsiName.ofInitiator(name);
    } catch (IllegalArgumentException e) {
      throw new LoginRefusal(
          INITIATOR_ERROR,
          "the initiator name is not a valid iSCSI name; give the host one such as"
              + " iqn.2026-01.com.example:host1 (QEMU: initiator-name)");
    }
  }

  private LoginResponse respond(LoginRequest request) throws LoginRefusal {
    ByteBuffer text = output.next(IscsiOperationalParameters.DEFAULT_SEGMENT_BYTES);
    int flags = stage << 2;
    if (!output.isEmpty()) {
      return accepted(flags | CONTINUE, text, Optional.empty());
    }
    if (!request.transit() || !requireNonNull(peer).authentication().mayProceed()) {
      return accepted(flags, text, Optional.empty());
    }
    stage = request.nextStage();
    receivedKeys.keySet().retainAll(IDENTITY_KEYS);
    return accepted(
        flags | TRANSIT | stage,
        text,
        stage == FULL_FEATURE ? Optional.of(negotiatedParameters()) : Optional.empty());
  }

  private LoginParameters negotiatedParameters() {
    Peer identified = requireNonNull(peer);
    return operational.toLoginParameters(
        identified.initiator(), requireNonNull(firstRequest).cid(), identified.offer());
  }

  private static LoginResponse accepted(
      int flags, ByteBuffer text, Optional<LoginParameters> parameters) {
    return new LoginResponse(flags, SUCCESS, text, parameters, "");
  }

  /**
   * The contents of a login request.
   *
   * @param flags byte 1 of the header
   * @param versionMin the lowest protocol version that the initiator supports
   * @param isid the 48-bit initiator session ID
   * @param tsih the target session identifying handle; 0 for a new session
   * @param text the data segment without padding
   */
  record LoginRequest(int flags, int versionMin, long isid, int tsih, int cid, ByteBuffer text) {
    static final int TRANSIT = 0x80;
    static final int CONTINUE = 0x40;

    boolean transit() {
      return (flags & TRANSIT) != 0;
    }

    boolean continues() {
      return (flags & CONTINUE) != 0;
    }

    int stage() {
      return flags >> 2 & 3;
    }

    int nextStage() {
      return flags & 3;
    }
  }

  /**
   * The contents of a login response. Its version fields are always 0.
   *
   * @param flags byte 1 of the header
   * @param text the data segment without padding
   * @param parameters the parameters that apply from the next request on, if this response
   *     completes the login
   * @param reason the human-readable reason for a refusal, for the node's operators; empty if the
   *     login is not refused
   */
  record LoginResponse(
      int flags,
      LoginStatus status,
      ByteBuffer text,
      Optional<LoginParameters> parameters,
      String reason) {

    /** Returns a response that refuses the login. The connection closes after this response. */
    static LoginResponse refused(LoginStatus status, String reason) {
      return new LoginResponse(0, status, ByteBuffer.allocate(0), Optional.empty(), reason);
    }

    boolean isRefused() {
      return status != LoginStatus.SUCCESS;
    }
  }

  /** The status code of a login response. */
  enum LoginStatus {
    SUCCESS(0x0000),
    INITIATOR_ERROR(0x0200),
    /**
     * The user name or secret is wrong, or no credentials were given. The response never reveals
     * which of these applies.
     */
    AUTHENTICATION_FAILED(0x0201),
    FORBIDDEN(0x0202),
    NOT_FOUND(0x0203),
    UNSUPPORTED_VERSION(0x0205),
    MISSING_PARAMETER(0x0207),
    SESSION_TYPE_NOT_SUPPORTED(0x0209),
    NO_SUCH_SESSION(0x020a),
    INVALID_DURING_LOGIN(0x020b),
    SERVICE_UNAVAILABLE(0x0301),
    OUT_OF_RESOURCES(0x0302);

    private final int code;

    LoginStatus(int code) {
      this.code = code;
    }

    /**
     * Returns the status as a 16-bit value, with the status class in the high byte and the status
     * detail in the low byte.
     */
    int code() {
      return code;
    }
  }

  /** Thrown to refuse a login. The reason is intended for the node's log. */
  static final class LoginRefusal extends Exception {
    private static final long serialVersionUID = 1L;

    private final LoginStatus status;

    LoginRefusal(LoginStatus status, String reason) {
      super(reason, null, false, false);
      this.status = status;
    }

    LoginStatus status() {
      return status;
    }
  }
}
