package io.mirrorctl.iscsi;

import static io.mirrorctl.iscsi.Login.LoginRequest.CONTINUE;
import static io.mirrorctl.iscsi.Login.LoginRequest.TRANSIT;
import static io.mirrorctl.iscsi.Login.LoginStatus.FORBIDDEN;
import static io.mirrorctl.iscsi.Login.LoginStatus.INITIATOR_ERROR;
import static io.mirrorctl.iscsi.Login.LoginStatus.INVALID_DURING_LOGIN;
import static io.mirrorctl.iscsi.Login.LoginStatus.MISSING_PARAMETER;
import static io.mirrorctl.iscsi.Login.LoginStatus.NOT_FOUND;
import static io.mirrorctl.iscsi.Login.LoginStatus.NO_SUCH_SESSION;
import static io.mirrorctl.iscsi.Login.LoginStatus.SERVICE_UNAVAILABLE;
import static io.mirrorctl.iscsi.Login.LoginStatus.SESSION_TYPE_NOT_SUPPORTED;
import static io.mirrorctl.iscsi.Login.LoginStatus.SUCCESS;
import static io.mirrorctl.iscsi.Login.LoginStatus.UNSUPPORTED_VERSION;
import static java.util.Objects.requireNonNull;

import com.google.common.base.Ascii;
import com.google.common.base.CharMatcher;
import io.mirrorctl.iscsi.Targets.Chap;
import io.mirrorctl.iscsi.Targets.Offer;
import io.mirrorctl.iscsi.TextValues.TextInput;
import io.mirrorctl.iscsi.TextValues.TextOutput;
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
 * The login phase of one connection, without its socket: each request has one answer, until one
 * refuses, or carries what was {@link Agreed}.
 *
 * <p>Contract: an initiator gets to a target only if that is offered to it, and after it has proved
 * its identity if the offer requires that. Memory is bounded by {@link TextInput#MOST_BYTES}, time
 * by the code that closes the connection.
 *
 * <p>A session has one connection. So a request for one more is refused with {@link
 * LoginStatus#NO_SUCH_SESSION}.
 *
 * <p>Threading: one thread.
 */
final class Login {
  private static final int SECURITY = 0;
  private static final int OPERATIONAL = 1;
  private static final int FULL_FEATURE = 3;

  /** Keys that identify the session; some initiators repeat them in the next stage. */
  private static final Set<String> NAMES =
      Set.of("InitiatorName", "InitiatorAlias", "TargetName", "SessionType");

  /** What answers say, never offers. */
  private static final Set<String> ANSWERS = Set.of("Irrelevant", "NotUnderstood", "Reject");

  private static final CharMatcher FOREIGN = CharMatcher.inRange('!', '~').negate();

  private final Targets targets;
  private final RandomGenerator random;

  private final TextInput input = new TextInput();
  private final TextOutput output = new TextOutput();
  private final OperationalKeys operational = new OperationalKeys();

  /** What came in this stage, to notice what comes twice, and the names. */
  private final Map<String, String> given = new HashMap<>();

  private @Nullable LoginRequest first;
  private int stage;
  private @Nullable Peer peer;

  /**
   * The initiator that wants to log in.
   *
   * @param offer what it logs in to; empty for discovery
   */
  private record Peer(
      InitiatorPort initiator, Optional<Offer> offer, Authentication authentication) {}

  /** A login that begins. */
  Login(Targets targets, RandomGenerator random) {
    this.targets = targets;
    this.random = random;
  }

  /** What to answer; after a refusal, or once something is agreed, there is no next request. */
  LoginAnswer answer(LoginRequest request) {
    try {
      checkHeader(request);
      if (output.isEmpty()) {
        Optional<Map<String, String>> keys = input.add(request.text(), request.continues());
        if (keys.isPresent()) {
          take(keys.get(), request);
        }
      } else if (request.text().hasRemaining() || request.continues()) {
        throw new LoginRefusal(
            INITIATOR_ERROR, "the initiator sent text before the response was complete");
      }
      return respond(request);
    } catch (TextInput.Malformed e) {
      return LoginAnswer.refused(INITIATOR_ERROR, e.getMessage());
    } catch (LoginRefusal e) {
      return LoginAnswer.refused(e.status(), e.getMessage());
    }
  }

  /**
   * The name of the initiator, for people. A wrong one is cut to the length of a right one, and has
   * a question mark for each sign that none has; empty if it gave none.
   */
  String initiator() {
    String name = given.getOrDefault("InitiatorName", "");
    try {
      return IscsiName.ofInitiator(name);
    } catch (IllegalArgumentException e) {
      return FOREIGN.replaceFrom(Ascii.truncate(name, IscsiName.MOST_BYTES, "..."), '?');
    }
  }

  private void checkHeader(LoginRequest request) throws LoginRefusal {
    if (request.versionMin() > 0) {
      throw new LoginRefusal(UNSUPPORTED_VERSION, "version " + request.versionMin());
    }
    if (first == null) {
      if (request.tsih() != 0) {
        throw new LoginRefusal(NO_SUCH_SESSION, "no session " + request.tsih() + " to join");
      }
      first = request;
      stage = request.stage();
    } else if (request.isid() != first.isid()
        || request.cid() != first.cid()
        || request.tsih() != 0) {
      throw new LoginRefusal(INVALID_DURING_LOGIN, "another session in the middle of a login");
    }
    boolean known = stage == SECURITY || stage == OPERATIONAL;
    if (!known || request.stage() != stage) {
      throw new LoginRefusal(INVALID_DURING_LOGIN, "stage " + request.stage() + " now");
    }
    int next = request.nextStage();
    boolean ahead = next == FULL_FEATURE || (next == OPERATIONAL && stage == SECURITY);
    if (request.transit() && (request.continues() || !ahead)) {
      throw new LoginRefusal(
          INITIATOR_ERROR, "invalid transition from stage %d to %d".formatted(stage, next));
    }
  }

  private void take(Map<String, String> all, LoginRequest request)
      throws LoginRefusal, TextInput.Malformed {
    Map<String, String> keys = new LinkedHashMap<>();
    for (var pair : all.entrySet()) {
      String before = given.putIfAbsent(pair.getKey(), pair.getValue());
      boolean again = before != null;
      if (again && !(NAMES.contains(pair.getKey()) && before.equals(pair.getValue()))) {
        throw new LoginRefusal(INITIATOR_ERROR, pair.getKey() + " twice");
      }
      if (!again && !ANSWERS.contains(pair.getValue())) {
        keys.put(pair.getKey(), pair.getValue());
      }
    }
    if (peer == null) {
      peer = identify(keys, request);
      if (peer.offer().isPresent()) {
        output.put("TargetPortalGroupTag", Integer.toString(peer.offer().get().group()));
      }
      if (stage == OPERATIONAL) {
        boolean _ = peer.authentication().suffices();
      }
    }
    keys.keySet().removeAll(NAMES);
    if (stage == SECURITY) {
      peer.authentication().take(keys, output);
      keys.forEach((key, value) -> output.put(key, OperationalKeys.early(key, value)));
    } else {
      operational.take(keys, output);
    }
  }

  private Peer identify(Map<String, String> keys, LoginRequest request) throws LoginRefusal {
    String initiator = checked(required(keys, "InitiatorName"));
    var port = new InitiatorPort(initiator, request.isid());
    List<Offer> offers = targets.offersFor(initiator);
    String type = keys.getOrDefault("SessionType", "Normal");
    Optional<String> outage = targets.outage(); // after the offers, which it may have emptied
    if (outage.isPresent()) {
      throw new LoginRefusal(SERVICE_UNAVAILABLE, outage.get());
    }
    if (type.equals("Discovery")) {
      List<Chap> chaps = offers.stream().flatMap(one -> one.chap().stream()).distinct().toList();
      return new Peer(port, Optional.empty(), new Authentication(chaps, false, random));
    }
    if (!type.equals("Normal")) {
      throw new LoginRefusal(SESSION_TYPE_NOT_SUPPORTED, "no such session type");
    }
    String target = Ascii.toLowerCase(required(keys, "TargetName"));
    Optional<Offer> found = offers.stream().filter(one -> one.target().equals(target)).findFirst();
    if (found.isEmpty() && targets.isAway(target, initiator)) {
      throw new LoginRefusal(SERVICE_UNAVAILABLE, "this node does not serve the target now");
    }
    if (offers.isEmpty()) {
      throw new LoginRefusal(FORBIDDEN, "no target is offered to it");
    }
    Offer offer =
        found.orElseThrow(
            () -> new LoginRefusal(NOT_FOUND, "no target of that name is offered to it"));
    List<Chap> chap = offer.chap().stream().toList();
    return new Peer(port, Optional.of(offer), new Authentication(chap, !chap.isEmpty(), random));
  }

  private static String required(Map<String, String> keys, String key) throws LoginRefusal {
    String value = keys.get(key);
    if (value == null) {
      throw new LoginRefusal(MISSING_PARAMETER, "no " + key);
    }
    return value;
  }

  private static String checked(String name) throws LoginRefusal {
    try {
      return IscsiName.ofInitiator(name);
    } catch (IllegalArgumentException e) {
      throw new LoginRefusal(
          INITIATOR_ERROR,
          "that is no iSCSI name; give the host one such as iqn.2026-01.com.example:host1 (QEMU: initiator-name)");
    }
  }

  private LoginAnswer respond(LoginRequest request) throws LoginRefusal {
    ByteBuffer text = output.next(OperationalKeys.DEFAULT_SEGMENT);
    int flags = stage << 2;
    if (!output.isEmpty()) {
      return accepted(flags | CONTINUE, text, Optional.empty());
    }
    if (!request.transit() || !requireNonNull(peer).authentication().suffices()) {
      return accepted(flags, text, Optional.empty());
    }
    stage = request.nextStage();
    given.keySet().retainAll(NAMES);
    return accepted(
        flags | TRANSIT | stage,
        text,
        stage == FULL_FEATURE ? Optional.of(agreed()) : Optional.empty());
  }

  private Agreed agreed() {
    Peer who = requireNonNull(peer);
    return operational.agreed(who.initiator(), requireNonNull(first).cid(), who.offer());
  }

  private static LoginAnswer accepted(int flags, ByteBuffer text, Optional<Agreed> agreed) {
    return new LoginAnswer(flags, SUCCESS, text, agreed, "");
  }

  /**
   * What a login request says.
   *
   * @param flags byte 1 of its header
   * @param versionMin the lowest version that the initiator speaks
   * @param isid 48 bits
   * @param tsih 0 for a new session
   * @param text its data without padding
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
   * What a login response is to say; versions are 0.
   *
   * @param flags byte 1 of its header
   * @param text its data without padding
   * @param agreed what holds from the next request on, if this response ends the login
   * @param reason why the login is refused, for people at the node; empty if it is not
   */
  record LoginAnswer(
      int flags, LoginStatus status, ByteBuffer text, Optional<Agreed> agreed, String reason) {

    /** Ends the login; the connection closes after this answer. */
    static LoginAnswer refused(LoginStatus status, String reason) {
      return new LoginAnswer(0, status, ByteBuffer.allocate(0), Optional.empty(), reason);
    }

    boolean isRefused() {
      return status != LoginStatus.SUCCESS;
    }
  }

  /** What a login response says of the login. */
  enum LoginStatus {
    SUCCESS(0x0000),
    INITIATOR_ERROR(0x0200),
    /** Wrong user, wrong secret, or no proof at all: never told apart. */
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

    /** Class and detail, as 0xCCDD. */
    int code() {
      return code;
    }
  }

  /** Ends a login; the reason is for the log of the node. */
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
