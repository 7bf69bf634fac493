package io.mirrorctl.iscsi;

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
