// Browser APIs that the type checker does not declare.

interface TrustedTypePolicy {
  createHTML(text: string): string;
  createScriptURL(address: string): string;
}

declare var trustedTypes: { createPolicy(name: string, rules: { createHTML?: (text: string) => string; createScriptURL?: (address: string) => string }): TrustedTypePolicy } | undefined;
