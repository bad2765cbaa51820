package iam

import (
	"encoding/xml"
	"fmt"
	"strings"
	"testing"
)

// A policy editor can validate a policy and see what it allows before storing it.
func TestSimulateCustomPolicy(t *testing.T) {
	b := newFixture(t)
	read := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*","Condition":{"StringEquals":{"aws:SourceVpc":"a"}}},
		{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::photos/secret"}]}`
	with := []string{"PolicyInputList.member.1", read, "ContextEntries.member.1.ContextKeyName", "aws:SourceVpc", "ContextEntries.member.1.ContextKeyValues.member.1", "a"}
	for _, c := range []struct{ action, resource, want string }{
		{"s3:GetObject", "arn:aws:s3:::photos/cat", "allowed"}, {"s3:GetObject", "arn:aws:s3:::photos/secret", "explicitDeny"},
		{"s3:PutObject", "arn:aws:s3:::photos/cat", "implicitDeny"}, {"iam:GetUser", "*", "implicitDeny"},
	} {
		r := b.call(b.root, ServiceIAM, "SimulateCustomPolicy", append(with, "ActionNames.member.1", c.action, "ResourceArns.member.1", c.resource)...)
		if got := r.value("EvalDecision"); r.status != 200 || got != c.want {
			t.Errorf("%s on %s: %q, want %q: %s", c.action, c.resource, got, c.want, r.text)
		}
	}
	for _, c := range []struct{ parameter, document, want string }{
		{"PolicyInputList.member.1", `{"Statement":[{"Effect":"Alow","Action":"s3:*","Resource":"*"}]}`, "Alow"},
		{"ResourcePolicy", `{"Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::other/*"}]}`, "other"},
		{"ResourcePolicy", `{"Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:ListBucket","Resource":"arn:aws:s3:::photos/*"}]}`, "apply"},
	} {
		r := b.call(b.root, ServiceIAM, "SimulateCustomPolicy", c.parameter, c.document, "ActionNames.member.1", "s3:GetObject", "ResourceArns.member.1", "arn:aws:s3:::photos")
		if r.code != "InvalidInput" || !strings.Contains(r.text, c.want) {
			t.Errorf("%s: %s, want InvalidInput about %s", c.document, r.text, c.want)
		}
	}
}

func TestSimulationReturnsOneResultPerAction(t *testing.T) {
	b := newFixture(t)
	const document = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:ListBucket","Resource":"*"},
		{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::a"},{"Effect":"Deny","Action":"s3:DeleteBucket","Resource":"arn:aws:s3:::c"}]}`
	r := b.call(b.root, ServiceIAM, "SimulateCustomPolicy", "PolicyInputList.member.1", document,
		"ActionNames.member.1", "s3:ListBucket", "ActionNames.member.2", "s3:CreateBucket", "ActionNames.member.3", "s3:DeleteBucket",
		"ResourceArns.member.1", "arn:aws:s3:::a", "ResourceArns.member.2", "arn:aws:s3:::b", "ResourceArns.member.3", "arn:aws:s3:::c")
	var response struct {
		Results []struct {
			EvalActionName, EvalResourceName, EvalDecision string
			Decisions                                      []string `xml:"ResourceSpecificResults>member>EvalResourceDecision"`
		} `xml:"SimulateCustomPolicyResult>EvaluationResults>member"`
	}
	if err := xml.Unmarshal([]byte(r.text), &response); err != nil {
		t.Fatal(err)
	}
	const want = "[{s3:ListBucket arn:aws:s3:::a allowed [allowed allowed allowed]} " +
		"{s3:CreateBucket arn:aws:s3:::b implicitDeny [allowed implicitDeny implicitDeny]} " +
		"{s3:DeleteBucket arn:aws:s3:::c explicitDeny [allowed implicitDeny explicitDeny]}]"
	if got := fmt.Sprint(response.Results); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
